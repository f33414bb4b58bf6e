#!/usr/bin/env python3
"""Copies the alert rules into the Helm chart, and generates deploy/kubernetes from the chart. Needs `helm`.

Each manifest begins with a checksum of its sources and its text, so that the gate finds a stale one without Helm.
"""
import hashlib
import pathlib
import shutil
import subprocess
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
CHART = TOP / "deploy/helm/starling"
FOLDER = TOP / "deploy/kubernetes"
ALERTS, ALERTS_COPY = TOP / "deploy/monitoring/alerts.yaml", CHART / "files/alerts.yaml"
SIDECAR = "deploy/helm/sidecar.yaml"
COMMON = "--no-hooks --kube-version 1.29.0 --set-json founders=[] --set image.tag=dev"
ARGUMENTS = {
    "sidecar.yaml": f"shop {COMMON} --values {SIDECAR} --set token.existingSecret=shop-token",
    "daemonset.yaml": f"starling {COMMON} --set kind=DaemonSet,storage.hostPath=/var/lib/starling-kubernetes,"
                      "token.existingSecret=starling-token,clients.passwordSecret=starling-password,clients.tlsSecret=starling-tls",
}


def first_line(name, text):
    sources = [TOP / SIDECAR, CHART / "values.yaml", *sorted(CHART.glob("templates/*.yaml")), *sorted(CHART.glob("templates/*.tpl"))]
    checksum = hashlib.sha256("\0".join([ARGUMENTS[name], text, *(path.read_text() for path in sources)]).encode())
    return f"# Generated from the Helm chart by tools/manual/manifests.py ({checksum.hexdigest()[:16]}). README.md says how to use it."


def stale_files():
    stale = [] if ALERTS_COPY.read_text() == ALERTS.read_text() else [ALERTS_COPY.name]
    for name in ARGUMENTS:
        line, _, text = (FOLDER / name).read_text().partition("\n")
        if line != first_line(name, text):
            stale.append(name)
    return stale


if __name__ == "__main__":
    shutil.copyfile(ALERTS, ALERTS_COPY)
    for name in stale_files():
        if not shutil.which("helm"):
            sys.exit("manifests.py: error: helm is missing; conda-forge has it as kubernetes-helm")
        text = subprocess.check_output(["helm", "template", *ARGUMENTS[name].split(), CHART], cwd=TOP, text=True).strip() + "\n"
        (FOLDER / name).write_text(f"{first_line(name, text)}\n{text}")
