//! Follows the steps of "Rebuild the cluster" in `client/docs/data.md`, and of "Restore" in `client/docs/backup.md`.

use super::page::Page;
use super::shell::Shell;
use super::user::User;

const REBUILD: &str = "Rebuild the cluster";

impl User<'_> {
    pub fn rebuild(&mut self) {
        self.shell.run(&self.page.step(REBUILD, 1)[0]);
        self.shell.run(&for_all_nodes(&self.page.step(REBUILD, 2)[0], self.plan.size));

        let export = &self.page.step(REBUILD, 3)[0];
        self.shell.run(&export.replace("rescue >", &format!("rescue {} >", self.old_directories.join(" "))));

        // If no node has a file left, there is nothing to check or to import.
        let file = if self.shell.read_file("rescue.txt").is_empty() { "empty.txt" } else { "rescue.txt" };
        self.shell.run("printf 'raft-lab export 1\\nend\\n' > empty.txt");
        restore(self.shell, file, &[1, 3, 4]);
    }
}

/// Does the given steps of "Restore" with `file`.
pub fn restore(shell: &mut Shell, file: &str, steps: &[usize]) {
    let page = Page::backups();
    for &step in steps {
        let block = page.step("Restore", step)[0].replace("backup.txt", file);
        let output = shell.run(&for_all_nodes(&block, shell.cluster.size()));

        match step {
            1 => assert!(output.starts_with("the file is valid"), "{output}"),
            4 => assert!(output.starts_with("imported "), "{output}"),
            _ => {}
        }
    }
}

/// Extends the commands for three nodes to all nodes.
fn for_all_nodes(block: &str, size: usize) -> String {
    let mut lines = Vec::new();
    for line in block.lines() {
        if line.contains("node_3") {
            lines.extend((3..=size).map(|node| line.replace("node_3", &format!("node_{node}"))));
        } else {
            lines.push(line.to_owned());
        }
    }
    lines.join("\n")
}
