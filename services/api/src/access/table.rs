//! Which permission each route needs.

use std::collections::HashMap;

use axum::Router;
use axum::handler::Handler;
use axum::http::Method;
use axum::routing::{MethodFilter, on};
use nova_access::Permission;

use crate::state::App;

/// What a request needs to use a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// Everybody may use it.
    Nothing,
    /// Any valid credential. The response depends on what it allows.
    Identity,
    /// The permission in the namespace of the request.
    InNamespace(Permission),
    /// The permission in all namespaces, because the route concerns the whole cluster.
    InCluster(Permission),
}

/// A route with its method and what it needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// HTTP method.
    pub method: Method,
    /// Path with its parameters, such as `/api/v1/executions/{id}`.
    pub path: String,
    /// What a request needs.
    pub needs: Needs,
}

/// Routes under one prefix. None can be added without saying what it needs.
pub(crate) struct Routes {
    prefix: &'static str,
    router: Router<App>,
    table: Vec<Route>,
}

impl Routes {
    pub(crate) fn under(prefix: &'static str) -> Self {
        Self { prefix, router: Router::new(), table: Vec::new() }
    }

    pub(crate) fn get<H: Handler<T, App>, T: 'static>(self, path: &str, needs: Needs, handler: H) -> Self {
        self.add(path, Method::GET, MethodFilter::GET, needs, handler)
    }

    pub(crate) fn post<H: Handler<T, App>, T: 'static>(self, path: &str, needs: Needs, handler: H) -> Self {
        self.add(path, Method::POST, MethodFilter::POST, needs, handler)
    }

    pub(crate) fn put<H: Handler<T, App>, T: 'static>(self, path: &str, needs: Needs, handler: H) -> Self {
        self.add(path, Method::PUT, MethodFilter::PUT, needs, handler)
    }

    pub(crate) fn delete<H: Handler<T, App>, T: 'static>(self, path: &str, needs: Needs, handler: H) -> Self {
        self.add(path, Method::DELETE, MethodFilter::DELETE, needs, handler)
    }

    /// Adds routes that a router of another crate serves with `GET`.
    pub(crate) fn with(mut self, router: Router<App>, routes: &[(&str, Needs)]) -> Self {
        for (path, needs) in routes {
            self.table.push(Route { method: Method::GET, path: format!("{}{path}", self.prefix), needs: *needs });
        }
        self.router = self.router.merge(router);
        self
    }

    fn add<H: Handler<T, App>, T: 'static>(
        mut self,
        path: &str,
        method: Method,
        filter: MethodFilter,
        needs: Needs,
        handler: H,
    ) -> Self {
        let path = format!("{}{path}", self.prefix);
        self.router = self.router.route(&path, on(filter, handler));
        self.table.push(Route { method, path, needs });
        self
    }

    pub(crate) fn into_parts(self) -> (Router<App>, Vec<Route>) {
        (self.router, self.table)
    }
}

/// Finds what a matched route needs.
pub(crate) struct Table(HashMap<String, Vec<(Method, Needs)>>);

impl Table {
    pub(crate) fn new(routes: Vec<Route>) -> Self {
        let mut table: HashMap<String, Vec<(Method, Needs)>> = HashMap::new();
        for route in routes {
            table.entry(route.path).or_default().push((route.method, route.needs));
        }
        Self(table)
    }

    /// `None` if the path does not support the method.
    pub(crate) fn needs(&self, path: &str, method: &Method) -> Option<Needs> {
        // The router answers HEAD like GET, without the body.
        let method = if method == Method::HEAD { &Method::GET } else { method };
        let methods = self.0.get(path)?;
        methods.iter().find(|(of, _)| of == method).map(|(_, needs)| *needs)
    }
}
