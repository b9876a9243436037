//! Request filters shared by `failCommand` and similar fail points: application name, namespace,
//! connection and internal clients.

use crate::fields::PointFields;
use crate::point::FailPointData;
use quire_errors::Result;

/// The attributes of a request that fail points can filter on.
#[derive(Clone, Copy, Debug)]
pub struct FailPointRequest<'a> {
    pub command: &'a str,
    pub aliases: &'a [&'a str],
    /// `db.collection`, or `db.$cmd` for a command without a collection.
    pub namespace: &'a str,
    /// `client.application.name` from the handshake, which may be the current request.
    pub app_name: Option<&'a str>,
    /// The connection's name in the server log.
    pub thread: &'a str,
    /// Whether another server sent the request.
    pub is_internal: bool,
}

impl FailPointRequest<'_> {
    /// Returns whether `name` is the command's name or an alias. `hello` and `isMaster` are
    /// distinct commands.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.command == name || self.aliases.contains(&name)
    }
}

/// Restricts a fail point to one application name. `None` matches every application.
#[derive(Debug)]
pub struct AppNameFilter(Option<String>);

impl FailPointData for AppNameFilter {
    fn read(fields: &mut PointFields<'_>) -> Result<AppNameFilter> {
        Ok(AppNameFilter(fields.string("appName")?))
    }
}

impl AppNameFilter {
    pub fn includes(&self, app_name: Option<&str>) -> bool {
        self.0.as_deref().is_none_or(|wanted| app_name == Some(wanted))
    }
}

/// The request filters of one fail point. An absent filter matches everything.
#[derive(Debug)]
pub(crate) struct RequestFilter {
    app_name: AppNameFilter,
    namespace: Option<String>,
    thread: Option<String>,
    includes_internal: bool,
}

impl RequestFilter {
    pub(crate) fn read(fields: &mut PointFields<'_>) -> Result<RequestFilter> {
        // `failLocalClients` is accepted and ignored: this filter does not distinguish in-process
        // clients from remote ones.
        fields.flag("failLocalClients")?;
        Ok(RequestFilter {
            app_name: AppNameFilter::read(fields)?,
            namespace: fields.string("namespace")?,
            thread: fields.string("threadName")?,
            includes_internal: fields.flag("failInternalCommands")?,
        })
    }

    pub(crate) fn include(&self, request: &FailPointRequest<'_>) -> bool {
        let is = |wanted: &Option<String>, actual: Option<&str>| {
            wanted.as_deref().is_none_or(|wanted| actual == Some(wanted))
        };
        self.app_name.includes(request.app_name)
            && is(&self.namespace, Some(request.namespace))
            && is(&self.thread, Some(request.thread))
            && (self.includes_internal || !request.is_internal)
    }
}
