//! Finds and starts the two binaries.

/// Where `node` or `client` is: the one of this build, or that of the folder `PROGRAMS`.
pub fn program(name: &str) -> String {
    let built = if name == "node" { env!("CARGO_BIN_EXE_node") } else { env!("CARGO_BIN_EXE_client") };
    std::env::var("PROGRAMS").map_or(built.to_owned(), |folder| format!("{folder}/{name}"))
}
