//! The man page: a single page for the server and all subcommands.

use std::io::{self, Write};

use clap::Command;
use clap_mangen::Man;

use super::{EXAMPLE, FlagSelection};
use crate::InvalidConfig;

/// The sections that clap does not generate, in roff.
const CLOSING_SECTIONS: &str = "\
.SH ENVIRONMENT
Each setting has a variable, such as QUIRE_NET_BIND_IP for net.bindIp.
Flags override variables, which override the configuration file.
.SH SEE ALSO
The manual, in /usr/share/doc/quired/manual.
";

/// Returns the man page in the roff format of man(7).
pub(crate) fn render() -> Result<String, InvalidConfig> {
    let mut page = Vec::new();
    write_page(&mut page)
        .map_err(|error| InvalidConfig::new(format!("Cannot render the man page: {error}")))?;
    Ok(String::from_utf8_lossy(&page).into_owned())
}

fn write_page(page: &mut Vec<u8>) -> io::Result<()> {
    let mut command = super::command(FlagSelection::All)
        .long_about(format!("Without a command, quired runs the database server.\n\n{EXAMPLE}"))
        .disable_help_subcommand(true);
    // Building gives each subcommand its full name, such as `quired backup list`.
    command.build();

    let source = concat!("Quire ", env!("CARGO_PKG_VERSION"));
    let man = Man::new(command.clone()).title("QUIRED").source(source);
    man.render_title(page)?;
    man.render_name_section(page)?;
    man.render_synopsis_section(page)?;
    man.render_description_section(page)?;
    man.render_options_section(page)?;

    write_subcommands(page, &command)?;
    page.write_all(CLOSING_SECTIONS.as_bytes())
}

/// Writes a section for each subcommand of `parent`, recursively.
fn write_subcommands(page: &mut Vec<u8>, parent: &Command) -> io::Result<()> {
    for command in parent.get_subcommands() {
        let man = Man::new(command.clone());
        let mut sections = Vec::new();
        man.render_synopsis_section(&mut sections)?;
        man.render_description_section(&mut sections)?;
        man.render_options_section(&mut sections)?;

        // clap_mangen assumes one page per subcommand, so demote its sections to subsections.
        let subsections = String::from_utf8_lossy(&sections).replace("\n.SH ", "\n.SS ");
        let title = command.get_bin_name().unwrap_or(command.get_name()).to_uppercase();
        write!(page, ".SH {title}\n{subsections}")?;

        write_subcommands(page, command)?;
    }
    Ok(())
}
