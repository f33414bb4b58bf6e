"""The schemas of Kubernetes accept the files in deploy/kubernetes. They come from PyPI: tools/dev test manifests"""
import pathlib

import kubernetes_validate
import yaml

FOLDER = pathlib.Path(__file__).resolve().parents[2] / "deploy/kubernetes"
VERSIONS = ("1.29", kubernetes_validate.latest_version())  # 1.29 is the first with sidecar containers.

objects = [part for path in sorted(FOLDER.glob("*.yaml")) for part in yaml.safe_load_all(path.read_text())]
assert objects, f"no manifests in {FOLDER}"
for part in objects:
    for version in VERSIONS:
        kubernetes_validate.validate(part, version, strict=True)
print(f"the schemas of Kubernetes {' and '.join(VERSIONS)} accept all {len(objects)} objects")
