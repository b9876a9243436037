//! User-defined roles, as stored in `admin.system.roles`.

use crate::names::{RoleName, append_role_names, role_names};
use crate::privileges::{Privileges, append_privileges};
use crate::restrictions::Restrictions;
use quire_bson::{DocBuf, DocBuilder, FieldReader, RawDoc};
use quire_errors::Result;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleRecord {
    pub name: RoleName,
    pub privileges: Privileges,
    pub roles: Vec<RoleName>,
    pub restrictions: Restrictions,
}

impl RoleRecord {
    pub fn read(doc: RawDoc<'_>) -> Result<RoleRecord> {
        let mut fields = FieldReader::new("role", doc)?;
        let name = RoleName::new(fields.str("role")?, fields.str("db")?);
        let restrictions = fields.optional_array("authenticationRestrictions")?;
        Ok(RoleRecord {
            privileges: Privileges::read(fields.array("privileges")?)?,
            roles: role_names(fields.array("roles")?, &name.database)?,
            restrictions: restrictions.map(Restrictions::read).transpose()?.unwrap_or_default(),
            name,
        })
    }

    pub fn document(&self) -> DocBuf {
        let mut b = DocBuilder::new();
        b.append_str("_id", &self.name.id());
        self.name.append(&mut b);
        b.append_array("privileges", |list| append_privileges(list, &self.privileges));
        b.append_array("roles", |list| append_role_names(list, &self.roles));
        if !self.restrictions.is_empty() {
            b.append("authenticationRestrictions", self.restrictions.to_raw());
        }
        b.finish()
    }
}
