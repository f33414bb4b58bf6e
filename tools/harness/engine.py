"""The commands of a container engine that the harness needs, over the engine's socket, without a client program."""
import http.client
import json
import os
import socket
import subprocess
import urllib.parse

from support import HarnessError

API = "/v1.40"  # Supported by every engine since 2019.
SOCKET = "/var/run/docker.sock"


class EngineError(HarnessError):
    pass


class _Connection(http.client.HTTPConnection):
    def __init__(self, path, timeout):
        super().__init__("localhost", timeout=timeout)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


class Engine:
    """Containers are named by id or name. Every failure is an EngineError with the message of the engine."""

    def __init__(self, path=None):
        self.path = str(path or os.environ.get("STARLING_ENGINE_SOCKET") or SOCKET)

    def labelled(self, **labels):
        """Containers, running or not, as the engine lists them; "__" in a label's name stands for a dot."""
        wanted = [f"{name.replace('__', '.')}={value}" for name, value in labels.items()]
        return self._json("GET", "/containers/json", {"all": "1", "filters": json.dumps({"label": wanted})})

    def state(self, container):
        """{"Running", "Paused", "Pid", "ExitCode", …}."""
        return self._json("GET", f"/containers/{container}/json")["State"]

    def start(self, container):
        self._call("POST", f"/containers/{container}/start")

    def signal(self, container, name):
        self._call("POST", f"/containers/{container}/kill", {"signal": name})

    def log(self, container):
        return _texts(self._call("GET", f"/containers/{container}/logs", {"stdout": "1", "stderr": "1"}))

    def execute(self, container, words, timeout=120):
        """CompletedProcess of a command inside a running container, with text."""
        words = [str(word) for word in words]
        made = self._json("POST", f"/containers/{container}/exec",
                          body={"AttachStdout": True, "AttachStderr": True, "Cmd": words})
        output = self._call("POST", f"/exec/{made['Id']}/start", body={"Detach": False, "Tty": False}, timeout=timeout)
        code = self._json("GET", f"/exec/{made['Id']}/json")["ExitCode"]
        return subprocess.CompletedProcess(words, code, *_texts(output))

    def leave(self, container, words):
        """Starts a command in a running container and does not wait for it."""
        made = self._json("POST", f"/containers/{container}/exec", body={"Cmd": [str(word) for word in words]})
        self._call("POST", f"/exec/{made['Id']}/start", body={"Detach": True})

    def run(self, image, words, host_config, timeout=180, **body):
        """CompletedProcess of a command in a new container, which is removed afterwards."""
        words = [str(word) for word in words]
        container = self.make(None, {"Image": image, "Cmd": words, "HostConfig": host_config, **body})
        try:
            self.start(container)
            code = self._json("POST", f"/containers/{container}/wait", timeout=timeout)["StatusCode"]
            return subprocess.CompletedProcess(words, code, *self.log(container))
        finally:
            self.remove(container)

    def beside(self, container, image, words, capabilities=("NET_ADMIN",)):
        """run() in the network of `container`."""
        return self.run(image, words, {"NetworkMode": f"container:{container}", "CapAdd": list(capabilities)})

    # ---- making and removing ------------------------------------------------------------------
    def make(self, name, body):
        """Creates a container and returns its id; does not start it. `body`: the request body of the engine's API."""
        return self._json("POST", "/containers/create", {"name": name} if name else None, body)["Id"]

    def remove(self, container):
        """Removes a container, even if it runs, and its anonymous volumes."""
        self._call("DELETE", f"/containers/{container}", {"force": "1", "v": "1"})

    def pause(self, container, is_paused):
        self._call("POST", f"/containers/{container}/{'pause' if is_paused else 'unpause'}")

    def make_network(self, name, subnet, labels):
        self._call("POST", "/networks/create", body={
            "Name": name, "CheckDuplicate": True, "Labels": labels, "IPAM": {"Config": [{"Subnet": subnet}]}})

    def remove_network(self, name):
        self._call("DELETE", f"/networks/{name}")

    def make_volume(self, name, options, labels):
        self._call("POST", "/volumes/create", body={"Name": name, "DriverOpts": options, "Labels": labels})

    def remove_volume(self, name):
        self._call("DELETE", f"/volumes/{name}")

    def image(self, name):
        """The engine's description of an image; EngineError if there is none."""
        return self._json("GET", f"/images/{urllib.parse.quote(name)}/json")

    def remove_image(self, name):
        self._call("DELETE", f"/images/{urllib.parse.quote(name)}")

    def build(self, name, context):
        """An image of this name from a tar archive with a Dockerfile."""
        told = self._call("POST", "/build", {"t": name, "rm": "1"}, context, timeout=300).decode(errors="replace")
        if '"error"' in told:
            raise EngineError(f"building {name}: {told[-2000:]}")

    # ---- the wire -----------------------------------------------------------------------------
    def _json(self, *words, **named):
        return json.loads(self._call(*words, **named))

    def _call(self, method, path, query=None, body=None, timeout=180):
        connection = _Connection(self.path, timeout)
        path = API + path + ("?" + urllib.parse.urlencode(query) if query else "")
        try:
            kind = "application/x-tar" if isinstance(body, bytes) else "application/json"
            connection.request(method, path, body=json.dumps(body) if isinstance(body, dict) else body,
                               headers={"Content-Type": kind})
            response = connection.getresponse()
            answer = response.read()
        except (OSError, http.client.HTTPException) as error:
            raise EngineError(f"the engine at {self.path}: {error}") from error
        finally:
            connection.close()
        if response.status >= 400:
            raise EngineError(f"{method} {path}: {answer.decode(errors='replace').strip()}")
        return answer


def _texts(stream):
    """(stdout, stderr) of a stream in the engine's framing: kind, three zeros, length, bytes."""
    parts, at = {1: bytearray(), 2: bytearray()}, 0
    while at + 8 <= len(stream):
        kind, end = stream[at], at + 8 + int.from_bytes(stream[at + 4:at + 8], "big")
        parts.setdefault(kind, bytearray()).extend(stream[at + 8:end])
        at = end
    return parts[1].decode(errors="replace"), parts[2].decode(errors="replace")
