//! Derives SCRAM credentials from a new password.
//!
//! The password is zeroed after use and never reaches the replicated log.

use quire_bson::{DocBuilder, Document, FieldReader, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_privileges::{EXTERNAL, UserName, append_credentials};
use quire_request::host::BlockingWork;
use quire_sasl::{ScramCredentials, ScramError, ScramMechanism, Zeroizing};
use quire_security::access_control::salt;
use quire_server_state::Context;

/// The password and credential options of a `createUser` or `updateUser` command.
pub struct NewPassword {
    text: Option<Zeroizing<String>>,
    /// Whether the client sent the SCRAM-SHA-1 password digest (`digestPassword: false`).
    is_digested: bool,
    pub mechanisms: Option<Vec<ScramMechanism>>,
}

impl NewPassword {
    pub fn take(arguments: &mut FieldReader<'_>) -> Result<NewPassword> {
        let text = arguments.optional_str("pwd")?.map(|text| Zeroizing::new(text.to_owned()));
        let is_digested = !arguments.optional_flag("digestPassword")?.unwrap_or(true);
        let mechanisms =
            arguments.optional_array("mechanisms")?.map(read_mechanisms).transpose()?;
        if text.as_ref().is_some_and(|text| text.is_empty()) {
            return Err(CommandError::location(
                50687,
                "Error preflighting UTF-8 conversion: U_STRING_NOT_TERMINATED_WARNING",
            ));
        }
        Ok(NewPassword { text, is_digested, mechanisms })
    }

    pub fn is_set(&self) -> bool {
        self.text.is_some()
    }

    fn wanted(&self) -> Result<Vec<ScramMechanism>> {
        let wanted = match &self.mechanisms {
            Some(named) => named.clone(),
            None => ScramMechanism::ALL.to_vec(),
        };
        if self.is_digested && wanted.contains(&ScramMechanism::Sha256) {
            return Err(CommandError::bad_value(
                "Use of SCRAM-SHA-256 requires undigested passwords",
            ));
        }
        Ok(wanted)
    }

    /// Derives the `credentials` field of a user document.
    pub async fn credentials(self, context: &Context<'_>, user: &UserName) -> Result<Document> {
        if user.database == EXTERNAL {
            if self.is_set() {
                return Err(CommandError::bad_value(
                    "Cannot set the password for users defined on the '$external' database",
                ));
            }
            return Ok(quire_bson::doc! { "external": true });
        }
        let wanted = self.wanted()?;
        let Some(text) = self.text else {
            return Err(CommandError::bad_value(
                "Must provide a 'pwd' field for all user documents, except those with '$external' \
                 as the user's source db",
            ));
        };
        let server = context.server;
        let derivation = |mechanism| {
            let iterations = server.parameters().scram_iterations(mechanism);
            (mechanism, salt(server.security(), mechanism), iterations)
        };
        let derivations: Vec<_> = wanted.into_iter().map(derivation).collect();
        let (name, is_digested) = (user.user.clone(), self.is_digested);

        // Key derivation is deliberately slow, so run it on a blocking thread.
        let derive_keys = move || derive(&name, &text, is_digested, &derivations);
        let credentials = server.host().run_blocking(BlockingWork::Long, derive_keys).await??;

        let mut builder = DocBuilder::new();
        append_credentials(&mut builder, &credentials);
        Ok(builder.finish().as_raw().to_document())
    }
}

type ScramDerivation = (ScramMechanism, Vec<u8>, u32);

fn derive(
    user: &str,
    password: &str,
    is_digested: bool,
    derivations: &[ScramDerivation],
) -> Result<Vec<ScramCredentials>> {
    let made = derivations.iter().map(|(mechanism, salt, iterations)| match is_digested {
        true => ScramCredentials::from_prepared(*mechanism, password, salt, *iterations),
        false => ScramCredentials::from_password(*mechanism, (user, password), salt, *iterations),
    });
    let made: std::result::Result<Vec<_>, _> = made.collect();
    made.map_err(|fault| match fault {
        ScramError::InvalidPassword => CommandError::location(
            50692,
            "Error preflighting normalization: U_STRINGPREP_PROHIBITED_ERROR",
        ),
        other => CommandError::bad_value(format!("Error preflighting password: {other}")),
    })
}

fn read_mechanisms(names: RawDoc<'_>) -> Result<Vec<ScramMechanism>> {
    if names.is_empty() {
        return Err(CommandError::bad_value("mechanisms field must not be empty"));
    }
    let mut mechanisms = Vec::new();
    for element in names {
        let name = element.value().as_str().unwrap_or_default();
        let known = ScramMechanism::named(name);
        let known = known
            .ok_or_else(|| CommandError::bad_value(format!("Unknown auth mechanism '{name}'")))?;
        if !mechanisms.contains(&known) {
            mechanisms.push(known);
        }
    }
    Ok(mechanisms)
}

/// Returns whether a command sets a password, which affects its required privileges.
pub fn is_in(body: RawDoc<'_>) -> bool {
    !matches!(body.get("pwd"), None | Some(RawValue::Null | RawValue::Undefined))
}
