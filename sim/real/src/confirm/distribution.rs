//! Finds Java and the jars of Apache Kafka.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{ConfirmError, failed_to};

/// Options with which many small JVMs start quickly on one machine. Kafka logs through whichever library it finds.
const JVM_OPTIONS: [&str; 7] = [
    "-Xmx512m",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-XX:-UsePerfData",
    "-Djava.net.preferIPv4Stack=true",
    "-Dlog4j2.level=INFO",
    "-Dorg.slf4j.simpleLogger.showDateTime=true",
];

/// A release of Apache Kafka that can run on this machine.
pub struct Distribution {
    /// The version, from the name of the broker's jar.
    pub version: String,
    java: PathBuf,
    libs: PathBuf,
}

impl Distribution {
    /// Finds the jars in `folder` or its `libs`, and Java in `JAVA_HOME` or `PATH`.
    ///
    /// # Errors
    ///
    /// Fails if one of them is missing.
    pub fn find(folder: &Path) -> Result<Distribution, ConfirmError> {
        let libs = if folder.join("libs").is_dir() { folder.join("libs") } else { folder.to_owned() };
        let version = version_in(&libs).map_err(|problem| {
            ConfirmError::Environment(format!(
                "{} {problem}; pass the folder of an unpacked Kafka distribution, or of its jars",
                libs.display()
            ))
        })?;
        let home = std::env::var_os("JAVA_HOME").filter(|home| !home.is_empty());
        let java = home.map_or("java".into(), |home| Path::new(&home).join("bin/java"));
        require(&java, "-version", "install Java 17 or newer, or set JAVA_HOME")?;
        require(Path::new("setpriv"), "--version", "install util-linux")?;
        let libs = std::path::absolute(libs).map_err(failed_to("find the working directory"))?;
        Ok(Distribution { version, java, libs })
    }

    /// Returns the command line of a JVM, up to its main class. `hosts` is the file that replaces the DNS.
    pub(super) fn jvm(&self, hosts: &Path) -> Vec<OsString> {
        let mut words =
            vec![self.java.clone().into(), format!("-Djdk.net.hosts.file={}", hosts.display()).into()];
        words.extend(JVM_OPTIONS.map(OsString::from));
        words.extend(std::env::var("KAFKA_OPTS").unwrap_or_default().split_whitespace().map(OsString::from));
        words.extend(["-cp".into(), self.libs.join("*").into()]);
        words
    }
}

/// Returns the version of the broker's jar in a folder, or what is wrong with the folder.
fn version_in(libs: &Path) -> Result<String, String> {
    let mut versions = BTreeSet::new();
    for entry in libs.read_dir().map_err(|error| format!("cannot be read: {error}"))?.flatten() {
        if let Some(name) = entry.file_name().to_str()
            && let Some(rest) = name.strip_prefix("kafka_2.").and_then(|rest| rest.strip_suffix(".jar"))
            && let Some((_scala, version)) = rest.split_once('-')
        {
            versions.insert(version.to_owned());
        }
    }
    let first = versions.pop_first().ok_or("has no kafka_2.13-VERSION.jar")?;
    // Jars of the same version have a classifier, such as `-sources`.
    match versions.iter().find(|other| !other.starts_with(&format!("{first}-"))) {
        Some(other) => Err(format!("has the jars of both {first} and {other}")),
        None => Ok(first),
    }
}

fn require(program: &Path, argument: &str, remedy: &str) -> Result<(), ConfirmError> {
    let problem = match Command::new(program).arg(argument).output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => output.status.to_string(),
        Err(error) => error.to_string(),
    };
    Err(ConfirmError::Environment(format!("failed to run {}: {problem}; {remedy}", program.display())))
}
