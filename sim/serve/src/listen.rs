//! Binds a TCP port for each broker.

use std::net::{IpAddr, TcpListener};

use broker::config::SocketLimits;
use broker::io::Address;
use plan::Plan;

use super::sockets::Endpoint;
use super::{ServeError, ServeOptions};

/// Binds the listeners of all brokers on consecutive ports. Also returns the IP address that they are bound
/// to.
pub fn listen(plan: &Plan, options: ServeOptions<'_>) -> Result<(Vec<Endpoint>, Option<IpAddr>), ServeError> {
    let mut endpoints = Vec::new();
    let mut first = None;
    for (host, offset) in plan.brokers().into_iter().zip(0_u16..) {
        let port = if options.port == 0 { 0 } else { nth_port("--port", options.port, offset)? };
        let listener = TcpListener::bind((options.bind, port)).map_err(|error| {
            let message = format!(
                "failed to listen on {}:{port}: {error}; choose other ports with --port",
                options.bind
            );
            ServeError::Socket(message)
        })?;
        let bound = listener.local_addr().ok();
        first = first.or(bound.map(|address| address.ip()));
        check_advertised_address(first, options)?;
        let port = match options.advertise_port {
            Some(first) => nth_port("--advertise-port", first, offset)?,
            None => bound.map_or(port, |address| address.port()),
        };
        let address = Address::new(options.advertise.unwrap_or(options.bind), port);
        let limits = SocketLimits::from_map(&plan.hosts[host.0 as usize].config);
        let limits = limits.map_err(ServeError::Config)?;
        let tls = options.security.and_then(|security| security.tls.clone());
        endpoints.push(Endpoint { listener, address, limits, tls });
    }
    Ok((endpoints, first))
}

/// Returns the port of the node at `offset`, if `option` gives the first one `first`.
pub(super) fn nth_port(option: &str, first: u16, offset: u16) -> Result<u16, ServeError> {
    let message =
        || format!("{option} {first}: there are not enough ports above this number for all listeners");
    first.checked_add(offset).ok_or_else(|| ServeError::InvalidAddress(message()))
}

/// Checks that brokers have an address to advertise.
///
/// # Errors
///
/// Fails if they would advertise the wildcard address.
fn check_advertised_address(bound: Option<IpAddr>, options: ServeOptions<'_>) -> Result<(), ServeError> {
    if bound.is_some_and(|address| address.is_unspecified()) && options.advertise.is_none() {
        let message = "clients cannot connect to a wildcard address; pass --advertise with the name under which they reach this machine";
        return Err(ServeError::InvalidAddress(format!("--bind {}: {message}", options.bind)));
    }
    if options.port == 0 && options.advertise_port.is_some() {
        let message = "--advertise-port needs fixed ports to forward to; choose them with --port";
        return Err(ServeError::InvalidAddress(message.to_owned()));
    }
    Ok(())
}
