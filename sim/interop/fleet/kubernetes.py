"""Validates docs/guides/ci/kubernetes.yml against the strict schemas of the Kubernetes API.

Usage: kubernetes.py
"""
import copy
import pathlib
import sys

import kubernetes_validate
import yaml

MANIFEST = pathlib.Path(__file__).resolve().parents[3] / "docs/guides/ci/kubernetes.yml"
# The oldest version that the manifest claims to support, and the newest that the validator knows.
VERSIONS = ["1.29", "1.37"]


def error_in(resource, version):
    """Returns the first schema violation, or None. Raises an exception if the resource's kind is unknown."""
    try:
        kubernetes_validate.validate(resource, version, strict=True)
    except kubernetes_validate.ValidationError as error:
        return f"{'.'.join(map(str, error.path))}: {error.message}"
    return None


def with_misspelled_key(job):
    job = copy.deepcopy(job)
    job["spec"]["template"]["spec"]["containers"][0]["workDir"] = "/"
    return job


jobs = list(yaml.safe_load_all(MANIFEST.read_text()))
if not jobs:
    sys.exit(f"{MANIFEST.name}: expected at least one job, found none")
for version in VERSIONS:
    for job in jobs:
        subject = f"{job['metadata']['name']} in Kubernetes {version}"
        if error := error_in(job, version):
            sys.exit(f"{subject}: {error}; correct {MANIFEST.name}")
        if not error_in(with_misspelled_key(job), version):
            sys.exit(f"{subject}: expected the validator to reject an unknown key, but it accepted one")
        print(f"{subject}: valid")
