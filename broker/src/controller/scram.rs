//! AlterUserScramCredentials (KIP-554). Source: `ScramControlManager`.

use bytes::Bytes;

use super::ControllerResult;
use crate::collections::VecMap;
use crate::metadata::{MetadataImage, MetadataRecord, RemoveUserScramCredentialRecord};
use crate::security::scram::{ITERATIONS, Mechanism};
use crate::wire::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use crate::wire::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use crate::wire::messages::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};
use crate::wire::{ErrorCode, StrBytes};

type Change = Result<MetadataRecord, (ErrorCode, &'static str)>;

/// Handles an AlterUserScramCredentials request, which may change one credential of each user. Errors per
/// user: DUPLICATE_RESOURCE, UNACCEPTABLE_CREDENTIAL, UNSUPPORTED_SASL_MECHANISM, RESOURCE_NOT_FOUND.
pub(super) fn alter_credentials(
    image: &MetadataImage,
    request: &AlterUserScramCredentialsRequest,
) -> ControllerResult {
    let deletions = request.deletions.iter().map(|deletion| (&deletion.name, delete(image, deletion)));
    let mut changes: VecMap<&StrBytes, Change> = VecMap::new();
    for (user, change) in
        deletions.chain(request.upsertions.iter().map(|upsertion| (&upsertion.name, upsert(upsertion))))
    {
        let change = match changes.remove(user) {
            None => change,
            Some(Ok(_)) => Err((ErrorCode::DuplicateResource, "A request may name a user only once.")),
            Some(failed) => failed,
        };
        changes.insert(user, change);
    }
    let results = changes.iter().map(|(user, change)| {
        let error = change.as_ref().err();
        AlterUserScramCredentialsResult::default()
            .with_user((*user).clone())
            .with_error_code(error.map_or(0, |(error, _)| error.code()))
            .with_error_message(error.map(|(_, message)| StrBytes::from_static_str(message)))
    });
    let response = AlterUserScramCredentialsResponse::default().with_results(results.collect()).into();
    ControllerResult { records: changes.into_values().flatten().collect(), response }
}

fn mechanism_for(user: &str, code: i8) -> Result<Mechanism, (ErrorCode, &'static str)> {
    if user.is_empty() {
        return Err((ErrorCode::UnacceptableCredential, "A credential needs a user name."));
    }
    Mechanism::from_code(code).ok_or((ErrorCode::UnsupportedSaslMechanism, "The SCRAM mechanism is unknown."))
}

fn delete(image: &MetadataImage, deletion: &ScramCredentialDeletion) -> Change {
    let name = deletion.name.to_string();
    let mechanism = mechanism_for(&deletion.name, deletion.mechanism)? as i8;
    if image.scram_credentials.contains_key(&(name.clone(), mechanism)) {
        Ok(RemoveUserScramCredentialRecord { name, mechanism }.into())
    } else {
        Err((ErrorCode::ResourceNotFound, "The user has no credential for this mechanism."))
    }
}

fn upsert(upsertion: &ScramCredentialUpsertion) -> Change {
    let ScramCredentialUpsertion { name, iterations, salt, salted_password, .. } = upsertion;
    let mechanism = mechanism_for(name, upsertion.mechanism)?;
    if !ITERATIONS.contains(iterations) {
        return Err((ErrorCode::UnacceptableCredential, "The iteration count must be from 4096 to 16384."));
    }
    Ok(mechanism.credential(name, salted_password, Bytes::copy_from_slice(salt), *iterations).into())
}
