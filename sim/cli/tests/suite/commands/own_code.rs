//! The binary refuses a scenario with an `[[application]]`, whose code it lacks.

use crate::support::{directory, ends};

#[test]
fn commands_name_the_test_as_the_remedy() {
    let dir = directory(&[("own/a.toml", "format = 1\nname = 'a'\napplication = [{ name = 'billing' }]")]);
    let commands = ["run", "replay", "shrink", "certify", "explore", "serve"];
    for line in
        commands.map(|command| format!("{command} own/a.toml")).into_iter().chain(["suite own".into()])
    {
        let err = ends(dir.path(), &line, 65).err;
        assert!(
            err.contains("`billing` is not in this program") && err.contains("KAFKASIM_COMMAND"),
            "{err}"
        );
    }
}
