"""An mdBook preprocessor for the links that work in the repository but not in the site.

A link to a directory, or to a file outside docs/, becomes its text and the path in the repository. A link to a
README.md gets that page's name in the site.
"""

import json
import pathlib
import re
import sys

DOCS = pathlib.Path(__file__).resolve().parent
LINK = re.compile(r"\[((?:[^\[\]]|\[[^\[\]]*\])*)\]\(([^():#\s]+)(#[^()\s]*)?\)")


def rewrite(link, page):
    text, file, anchor = link.groups("")
    target = (page.parent / file).resolve()
    if target.is_dir() or DOCS not in target.parents:
        path = f"`{target.relative_to(DOCS.parent)}`"
        is_file_name = text.strip("`").rstrip("/").endswith(target.name)
        return path if is_file_name else f"{text} ({path})"
    return f"[{text}]({file.replace('README.md', 'index.md')}{anchor})"


def rewrite_chapters(items):
    for item in items:
        if "Chapter" in item:
            chapter = item["Chapter"]
            page = DOCS / chapter["source_path"]
            chapter["content"] = LINK.sub(lambda link: rewrite(link, page), chapter["content"])
            rewrite_chapters(chapter["sub_items"])


# mdBook first calls `book-links.py supports RENDERER`, where exit code 0 means yes.
if len(sys.argv) == 1:
    _, book = json.load(sys.stdin)
    rewrite_chapters(book["items"])
    json.dump(book, sys.stdout)
