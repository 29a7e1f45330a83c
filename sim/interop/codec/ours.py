"""The other end: `broker/examples/codec_echo.rs`, and how to read what Rust's `Debug` writes."""

import re
import subprocess

TOKEN = re.compile(r"""b?"(?:[^"\\]|\\.)*" | [0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12} | [-+.\w]+ | [][(){}]""", re.X)
ESCAPE = re.compile(r"\\(?:u\{(\w+)\}|x(\w\w)|(.))")
LETTERS = {"n": "\n", "r": "\r", "t": "\t", "0": "\0"}
WORDS = {"None": None, "true": True, "false": False}


class Refused(Exception):
    """Our codec does not take it."""


class Ours:
    """Our codec, in a process of its own."""

    def __init__(self, program):
        self.process = subprocess.Popen([program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def ask(self, *words):
        """The fields of the answer to one case; bytes among `words` go as hexadecimal."""
        words = [w.hex() if isinstance(w, (bytes, bytearray)) else str(w) for w in words]
        print(*words, file=self.process.stdin, flush=True)
        answer = self.process.stdout.readline().rstrip("\n").split("\t")
        if answer[0] in ("", "error"):
            raise Refused(answer[-1] or f"codec_echo ended with {self.process.wait()}")
        return answer


def read_debug(text):
    """A value in Rust's `Debug` form: structs and maps as dicts, `Some(x)` and newtypes as what is in them."""
    tokens = TOKEN.findall(text)
    tokens.reverse()
    return _value(tokens)


def spelling(name):
    """One name for `ISRNodes` and `isr_nodes`, for `type_` and `type`, and for what kafka-python itself renames."""
    return re.sub("^(cluster|topic)(?=authorizedoperations)", "", name.replace("_", "").lower())


def _value(tokens):
    token = tokens.pop()
    if token in ("[", "("):
        return _until("])", tokens)
    if token == "{":
        return _pairs(tokens)
    if token.endswith('"'):
        text = ESCAPE.sub(_unescape, token[token.index('"') + 1:-1])
        return text.encode("latin-1") if token[0] == "b" else text
    if tokens and tokens[-1] == "{":
        tokens.pop()
        return _pairs(tokens)
    if tokens and tokens[-1] == "(":
        tokens.pop()
        return _until(")", tokens)[0]
    return WORDS[token] if token in WORDS else _atom(token)


def _atom(token):
    for kind in (int, float):
        try:
            return kind(token)
        except ValueError:
            pass
    return token


def _until(closing, tokens):
    items = []
    while tokens[-1] not in closing:
        items.append(_value(tokens))
    tokens.pop()
    return items


def _pairs(tokens):
    pairs = {}
    while tokens[-1] != "}":
        name = tokens.pop()
        pairs[spelling(name)] = _value(tokens)
    tokens.pop()
    return pairs


def _unescape(match):
    code, byte, letter = match.groups()
    return chr(int(code or byte, 16)) if code or byte else LETTERS.get(letter, letter)
