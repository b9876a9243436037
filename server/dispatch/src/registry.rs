//! Which commands there are.
//!
//! Owns the one index of their names. How a command is added says `quire-commands`.

use quire_commands::FAMILIES;
use quire_context::CommandRegistry;
use std::sync::LazyLock;

static REGISTRY: LazyLock<CommandRegistry> = LazyLock::new(|| CommandRegistry::new(FAMILIES));

/// Every command, by its names.
pub fn registry() -> &'static CommandRegistry {
    &REGISTRY
}

#[cfg(test)]
mod tests {
    use super::registry;
    use quire_commands::FAMILIES;
    use std::collections::HashSet;

    #[test]
    fn no_name_leads_to_two_commands() {
        let mut names = HashSet::new();
        for command in FAMILIES.iter().flat_map(|family| family.iter()) {
            let command = &command.properties;
            for name in std::iter::once(&command.name).chain(command.aliases) {
                assert!(names.insert(*name), "{name} is there twice");
            }
        }
    }

    #[test]
    fn every_command_explains_itself() {
        for command in registry().all() {
            assert!(!command.help.is_empty(), "{} has no help", command.name);
        }
    }
}
