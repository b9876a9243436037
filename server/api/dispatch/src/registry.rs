//! The global command registry, built from the command tables of `quire-commands`.

use quire_commands::FAMILIES;
use quire_server_state::CommandRegistry;
use std::sync::LazyLock;

static REGISTRY: LazyLock<CommandRegistry> = LazyLock::new(|| CommandRegistry::new(FAMILIES));

pub fn registry() -> &'static CommandRegistry {
    &REGISTRY
}

#[cfg(test)]
mod tests {
    use super::registry;
    use quire_commands::FAMILIES;
    use std::collections::HashSet;

    #[test]
    fn command_names_are_unique() {
        let mut names = HashSet::new();
        for command in FAMILIES.iter().flat_map(|family| family.iter()) {
            let command = &command.properties;
            for name in std::iter::once(&command.name).chain(command.aliases) {
                assert!(names.insert(*name), "duplicate command name {name}");
            }
        }
    }

    #[test]
    fn every_command_has_help() {
        for command in registry().all() {
            assert!(!command.help.is_empty(), "{} has no help", command.name);
        }
    }
}
