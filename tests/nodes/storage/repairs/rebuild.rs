//! Follows the steps of "Rebuild the cluster" in `client/docs/data.md`.

use std::collections::BTreeMap;
use std::fs;

use raft_lab::text::unquote;
use raft_lab::types::LOG_KEY;

use super::user::{User, node_names};

const REBUILD: &str = "Rebuild the cluster";

/// For each key, the names of the files in which it is saved, such as `a_1` for `key_a_1.txt`.
type KeyFiles = BTreeMap<String, Vec<String>>;

impl User<'_> {
    pub fn rebuild(&mut self) {
        self.copy_directories();

        let mut key_files = KeyFiles::new();
        for node in 1..=self.plan.size {
            self.save_node(node, &mut key_files);
        }

        self.shell.run(&self.page.step(REBUILD, 5)[0]);
        self.edit_unsure_strings();

        self.shell.run(&self.for_all_nodes(&self.page.step(REBUILD, 6)[0]));
        self.shell.run(&self.page.step(REBUILD, 7)[0]);
        for (key, names) in &key_files {
            self.write_key(key, names);
        }
    }

    /// Returns the output of the search for writes to keys, in the last step of a rebuild.
    pub fn search_for_keys(&mut self) -> String {
        self.shell.run(&self.page.step(REBUILD, 9)[0])
    }

    /// Returns the output of the search for a text, in the last step of a rebuild.
    pub fn search_for_text(&mut self, text: &str) -> String {
        self.shell.run(&self.page.step(REBUILD, 9)[2].replace("hello", &format!("'{text}'")))
    }

    fn copy_directories(&mut self) {
        let blocks = self.page.step(REBUILD, 1);
        self.shell.run(&self.for_all_nodes(&blocks[0]));

        for (number, name) in (1..).zip(&self.old_directories) {
            self.shell.run(&blocks[2].replace("extra_1", &format!("extra_{number}")).replace("old_3", name));
        }
    }

    /// Does steps 2 to 4 for one node.
    fn save_node(&mut self, node: usize, key_files: &mut KeyFiles) {
        let block = |step, index: usize| self.page.step(REBUILD, step)[index].replace('1', &node.to_string());
        self.shell.run(&block(2, 0));

        // Each line has the form `"a" values=2`.
        for line in self.shell.run(&block(3, 0)).lines() {
            let (quoted_key, _) = line.rsplit_once(' ').unwrap();
            let key = unquote(quoted_key).unwrap().into_owned();
            if key == LOG_KEY {
                continue;
            }

            let file_name = key.replace([' ', '/'], "-");
            let save_key = block(3, 1).replace(" a ", &format!(" '{key}' ")).replace("_a_", &format!("_{file_name}_"));
            self.shell.run(&save_key);
            key_files.entry(key).or_default().push(format!("{file_name}_{node}"));
        }

        self.shell.run(&block(4, 0));
    }

    /// Removes the lines that are garbled, and those whose string has appeared already.
    fn edit_unsure_strings(&self) {
        let rescue = self.shell.dir().join("rescue");
        let committed = fs::read_to_string(rescue.join("committed.txt")).unwrap();
        let unsure = fs::read(rescue.join("unsure.txt")).unwrap();

        let mut kept = String::new();
        for line in String::from_utf8_lossy(&unsure).lines() {
            let Some((_, quoted_text)) = line.split_once(' ') else { continue };
            let is_garbled = line.contains(char::REPLACEMENT_CHARACTER) || unquote(quoted_text).is_err();
            let is_repeated = committed.contains(quoted_text) || kept.contains(quoted_text);
            if !is_garbled && !is_repeated {
                kept += &format!("{line}\n");
            }
        }
        fs::write(rescue.join("unsure.txt"), kept).unwrap();
    }

    /// Writes the longest of the key's saved lists.
    fn write_key(&mut self, key: &str, names: &[String]) {
        let read_file = |name| fs::read_to_string(self.shell.dir().join(format!("rescue/key_{name}.txt"))).unwrap();
        let name = names.iter().max_by_key(|name| read_file(*name).len()).unwrap();
        let saved_list = read_file(name);

        let command = &self.page.step(REBUILD, 8)[0];
        self.shell.run(&command.replace(" a ", &format!(" '{key}' ")).replace("a_1", name));
        assert_eq!(self.get(key), Vec::from_iter(saved_list.lines()), "the list of {key:?}");
    }

    /// Extends the commands for three nodes to all nodes.
    fn for_all_nodes(&self, block: &str) -> String {
        let all_nodes = Vec::from_iter(1..=self.plan.size);

        let mut lines = Vec::new();
        for line in block.lines() {
            if line.contains("node_1 node_2 node_3") {
                lines.push(line.replace("node_1 node_2 node_3", &node_names(&all_nodes)));
            } else if line.contains("node_3") {
                lines.extend((3..=self.plan.size).map(|node| line.replace("node_3", &format!("node_{node}"))));
            } else {
                lines.push(line.to_owned());
            }
        }
        lines.join("\n")
    }
}
