//! `kafkasim init`: a scenario from the files of a real cluster, or from the cluster itself.

use std::path::{Path, PathBuf};

use broker::io::Address;
use clap::Args;
use reports::write::write_atomically;

use super::screen::Screen;
use super::{Exit, Failure};
use crate::init::{Survey, from_cluster, from_files, questions, scenario};
use crate::language::LANGUAGE;
use crate::remote::parse_address;

/// `init`.
#[derive(Debug, Args)]
pub struct InitArgs {
    /// The .properties of a broker, a controller, a producer or a consumer (repeatable).
    #[arg(long, value_name = "FILE", num_args = 1..)]
    from: Vec<PathBuf>,
    /// Ask a running cluster, over a PLAINTEXT listener. Nothing there is changed.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', value_parser = parse_address)]
    bootstrap: Vec<Address>,
    /// Only these topics; the questions are about the first (repeatable).
    #[arg(long, value_name = "NAME")]
    topic: Vec<String>,
    /// How many brokers there are, if not each has its file.
    #[arg(long, value_name = "N", conflicts_with = "bootstrap", value_parser = clap::value_parser!(u16).range(1..=1000))]
    brokers: Option<u16>,
    /// The scenario that is written.
    #[arg(short, long, value_name = "FILE", default_value = "my-cluster.toml")]
    out: PathBuf,
    /// Replace it if it exists.
    #[arg(long)]
    force: bool,
}

/// Writes the scenario, and says what is not in it and what to ask.
pub fn init(args: &InitArgs, screen: &Screen) -> Result<Exit, Failure> {
    let file = args.out.display().to_string();
    if args.out.exists() && !args.force {
        return Err(Failure::new(
            Exit::Io,
            format!("{file} exists; name another with --out, or say --force"),
        ));
    }
    let survey = survey(args)?;
    let text = scenario(&survey, &args.out.file_stem().unwrap_or_default().to_string_lossy());
    let parsed = LANGUAGE
        .parse(&format!("{file} (not written)"), &text)
        .map_err(|report| Failure::findings(vec![report]))?;
    let directory = args.out.parent().filter(|parent| *parent != "").unwrap_or(Path::new("."));
    write_atomically(
        directory,
        &args.out.file_name().unwrap_or_default().to_string_lossy(),
        parsed.text.as_bytes(),
    )?;
    let mut out = format!("wrote {file}\n");
    out.extend(survey.remarks().iter().map(|remark| format!("  - {remark}\n")));
    for question in questions(&survey) {
        out += &format!("\n{}\n  kafkasim run {file} --variant {}\n", question.asks, question.name);
    }
    screen.print(&out)
}

fn survey(args: &InitArgs) -> Result<Survey, Failure> {
    let read = |path: &PathBuf| match std::fs::read(path) {
        Ok(bytes) => Ok((path.display().to_string(), String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) => Err(Failure::new(Exit::Io, format!("failed to read {}: {error}", path.display()))),
    };
    let files = args.from.iter().map(read).collect::<Result<Vec<_>, _>>()?;
    let mut survey = from_files(&files, args.brokers.map(usize::from))
        .map_err(|why| Failure::new(Exit::ScenarioInvalid, why))?;
    match (survey.has_brokers(), args.bootstrap.is_empty()) {
        (true, true) => {}
        (false, false) => from_cluster(&mut survey, args.bootstrap.clone(), &args.topic)
            .map_err(|error| Failure::new(Exit::Io, error.to_string()))?,
        _ => {
            return Err(Failure::new(
                Exit::Usage,
                "brokers come either --from server.properties or from --bootstrap HOST:PORT: give one of the two",
            ));
        }
    }
    survey.complete(&args.topic);
    Ok(survey)
}
