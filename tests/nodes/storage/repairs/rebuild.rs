//! Follows the steps of "Rebuild the cluster" in `client/docs/data.md`.

use super::user::User;

const REBUILD: &str = "Rebuild the cluster";

impl User<'_> {
    pub fn rebuild(&mut self) {
        self.shell.run(&self.page.step(REBUILD, 1)[0]);

        let old_directories = self.old_directories.iter().map(|dir| format!(" {dir}")).collect::<String>();
        let export = self.page.step(REBUILD, 2)[0].replace(" > ", &format!("{old_directories} > "));
        self.shell.run(&export);

        // If no node has a file left, the export fails, and there is nothing to import.
        self.shell.run("test -s rescue.txt || printf 'raft-lab export 1\\nend\\n' > rescue.txt");

        self.shell.run(&self.page.step(REBUILD, 3)[0]);
        let output = self.shell.run(&self.page.step(REBUILD, 4)[0]);
        assert!(output.starts_with("imported "), "{output}");
    }
}
