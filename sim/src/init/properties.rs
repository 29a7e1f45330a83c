//! Parses Java's `.properties`. Source: `java.util.Properties.load`. Escapes are left as they are, because no
//! imported config contains any.

use scenarios::model::ConfigMap;

/// Parses all properties; the last of duplicate keys wins. A key that does not look like a config name may be
/// part of a secret, so it is replaced by its line number.
pub fn parse(text: &str) -> ConfigMap {
    let mut settings = ConfigMap::new();
    let mut lines = (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim_start));
    while let Some((number, line)) = lines.find(|(_, line)| !line.is_empty() && !line.starts_with(['#', '!']))
    {
        let mut line = line.to_owned();
        while line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1 {
            line.pop();
            line += lines.next().map_or("", |(_, next)| next);
        }
        let (name, rest) = line.split_at(line.find(['=', ':', ' ', '\t']).unwrap_or(line.len()));
        let value = rest.trim_start().strip_prefix(['=', ':']).unwrap_or(rest).trim();
        let is_plain =
            name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "._-".contains(c));
        let is_name = is_plain
            && !rest.is_empty()
            && (name.contains('.') || ["acks", "retries", "listeners"].contains(&name));
        settings.insert(if is_name { name.to_owned() } else { format!("(line {number})") }, value.to_owned());
    }
    settings
}

#[cfg(test)]
mod tests {
    #[test]
    fn lines_are_read_as_java_reads_them() {
        let read = super::parse("# a.a=1\\\n a.b = 1 \r\n!x\na.c:2,\\\n   3\na.d 4=5\nMIIEvQ==\na.b=6\\");
        let read: Vec<_> = read.iter().map(|(name, value)| format!("{name} {value}")).collect();
        assert_eq!(read, ["(line 7) =", "a.b 6", "a.c 2,3", "a.d 4=5"]);
    }
}
