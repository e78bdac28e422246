//! `nova login`, `nova logout`, `nova key` and `nova namespace`.

use std::io::IsTerminal;
use std::path::PathBuf;

use jiff::{SignedDuration, Timestamp};
use nova_expression::parse_duration_ms;
use reqwest::Method;
use serde_json::{Value, json};

use crate::args::{Format, Key, Login, Namespace};
use crate::ask::confirm;
use crate::credentials::{self, Credential};
use crate::error::Failed;
use crate::moments::ago;
use crate::print::{self, text};
use crate::rest::{Rest, segment};

/// `nova login`.
pub async fn login(url: &str, namespace: &str, login: Login) -> Result<(), Failed> {
    let known = credentials::of(&Rest::shown(url)?)?;
    let ca = login.ca.map(|path| absolute(&path)).transpose()?.or(known.ca);
    let token = ask_for_key()?;
    let credential = Credential { token, ca };
    let rest = Rest::with(url, namespace, &credential)?;
    let identity = rest.get("/identity").await?;
    let path = credentials::store(rest.displayed(), Some(credential))?;
    println!("logged in to {} as {}", rest.displayed(), text(&identity, "name"));
    println!("it may: {}", text(&identity, "grants"));
    eprintln!("the key is stored in {}", path.display());
    Ok(())
}

/// `nova logout`.
pub fn logout(url: &str) -> Result<(), Failed> {
    let shown = Rest::shown(url)?;
    let path = credentials::store(&shown, None)?;
    println!("the key for {shown} was removed from {}", path.display());
    Ok(())
}

fn absolute(path: &std::path::Path) -> Result<PathBuf, Failed> {
    path.canonicalize().map_err(|error| Failed::Usage(format!("{}: {error}", path.display())))
}

/// Reads the key without showing it, or from standard input if that is not a terminal.
fn ask_for_key() -> Result<String, Failed> {
    let failed = |error: std::io::Error| Failed::Usage(format!("the API key cannot be read: {error}"));
    let typed = if std::io::stdin().is_terminal() {
        eprint!("API key: ");
        console::Term::stderr().read_secure_line().map_err(failed)?
    } else {
        let mut line = String::new();
        std::io::stdin().read_line(&mut line).map_err(failed)?;
        line
    };
    let typed = typed.trim().to_owned();
    if typed.is_empty() { Err(Failed::Usage("no API key was given".into())) } else { Ok(typed) }
}

/// `nova key`.
pub async fn key(rest: &Rest, key: Key, format: Format) -> Result<(), Failed> {
    match key {
        Key::Create { name, grants, expires } => {
            let expires_at = expires.as_deref().map(later).transpose()?;
            let request = json!({ "name": name, "grants": grants, "expiresAt": expires_at });
            let (_, body) = rest.send(rest.request(Method::POST, "/keys").json(&request)).await?;
            if !print::machine(&body, format)? {
                println!("{}", text(&body, "token"));
                eprintln!("this is the only time that the key is shown; `nova login` stores it");
            }
            Ok(())
        }
        Key::List => {
            let body = rest.with_list(rest.get("/keys").await?, "keys")?;
            if print::machine(&body, format)? {
                return Ok(());
            }
            let rows = body["keys"].as_array().map(Vec::as_slice).unwrap_or_default();
            let expires = |it: &Value| it["expiresAt"].as_str().map_or_else(|| "never".to_owned(), ago);
            let row = |it: &Value| {
                vec![
                    text(it, "id"),
                    text(it, "name"),
                    text(it, "grants"),
                    ago(&text(it, "createdAt")),
                    text(it, "createdBy"),
                    expires(it),
                ]
            };
            print::list(&["id", "name", "grants", "created", "by", "expires"], rows.iter().map(row).collect(), format);
            Ok(())
        }
        Key::Revoke { id, yes } => {
            confirm(&format!("Revoke API key {id}?"), yes)?;
            rest.send(rest.request(Method::DELETE, &format!("/keys/{}", segment(&id)?))).await?;
            println!("API key {id} revoked");
            Ok(())
        }
    }
}

/// Reads a time in the future: a duration from now, or a date.
fn later(typed: &str) -> Result<String, Failed> {
    if let Ok(ms) = parse_duration_ms(typed) {
        let at = Timestamp::now().checked_add(SignedDuration::from_millis(ms as i64));
        return at.map(|at| at.to_string()).map_err(|_| Failed::Usage("--expires is too far in the future".into()));
    }
    let at = crate::moments::parse(typed)
        .map_err(|why| Failed::Usage(format!("--expires: {why}, or a duration such as 90d")))?;
    Ok(at.to_string())
}

/// `nova namespace`.
pub async fn namespace(rest: &Rest, namespace: Namespace, format: Format) -> Result<(), Failed> {
    match namespace {
        Namespace::Pause(change) => return crate::pools::pause(rest, "namespace", change).await,
        Namespace::List => {
            let body = rest.with_list(rest.get("/namespaces").await?, "namespaces")?;
            if !print::machine(&body, format)? {
                let columns = ["name", "maxOpenExecutions", "maxKeys"];
                print::list(
                    &["name", "max executions", "max keys"],
                    print::rows(&body["namespaces"], &columns),
                    format,
                );
            }
            Ok(())
        }
        Namespace::Create { name, max_open_executions, max_keys } => {
            let request = json!({ "name": name, "maxOpenExecutions": max_open_executions, "maxKeys": max_keys });
            rest.send(rest.request(Method::POST, "/namespaces").json(&request)).await?;
            println!("namespace {name} stored");
            Ok(())
        }
        Namespace::Delete { name, yes } => {
            confirm(&format!("Delete namespace {name}?"), yes)?;
            rest.send(rest.request(Method::DELETE, &format!("/namespaces/{}", segment(&name)?))).await?;
            println!("namespace {name} deleted");
            Ok(())
        }
    }
}
