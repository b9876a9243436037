//! The man page, in the roff format of man(7).

use std::fmt::Write as _;

use super::entries::{self, HelpEntry};
use super::{EXAMPLE, SUMMARY};
use crate::subcommands::SUBCOMMANDS;

pub(crate) fn render() -> String {
    let mut page = format!(
        ".TH QUIRED 1 \"\" \"Quire {}\"\n.nh\n.ad l\n.SH NAME\nquired \\- {SUMMARY}\n\
         .SH SYNOPSIS\n.B quired\n[options]\n.br\n.B quired\nCOMMAND [arguments]\n\
         .SH EXAMPLE\n{}\n.SH OPTIONS\n",
        env!("CARGO_PKG_VERSION"),
        escape(EXAMPLE)
    );
    for (title, group) in entries::groups() {
        let _ = writeln!(page, ".SS {title}");
        push_flags(&mut page, &group);
    }
    page.push_str(".SH COMMANDS\n");
    for command in SUBCOMMANDS {
        let _ = writeln!(page, ".SS {}\n{}", escape(&command.usage()), escape(command.summary));
        push_flags(&mut page, &entries::of_subcommand(command));
    }
    page.push_str(
        ".SH ENVIRONMENT\nEach setting has a variable, such as QUIRE_NET_BIND_IP for net.bindIp.\n\
         Flags override variables, which override the configuration file.\n\
         .SH SEE ALSO\nThe manual, in /usr/share/doc/quired/manual.\n",
    );
    page
}

fn push_flags(page: &mut String, group: &[HelpEntry]) {
    for entry in group {
        let _ =
            writeln!(page, ".TP\n.B {}\n{}", escape(&entry.label()), escape(&entry.description));
    }
}

/// Escapes one line. The leading `\&` prevents roff from reading it as a request.
fn escape(text: &str) -> String {
    format!("\\&{}", text.replace('\\', "\\e").replace('-', "\\-"))
}
