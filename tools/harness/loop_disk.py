"""A disk of its own for a test or a benchmark: an ext4 file system on a loop device, over a file.

    disk = LoopDisk(folder / "image", folder / "disk", mib=512)
    if why := disk.make(): ...                      # Without loop devices or the right to mount.
    disk.written_bytes()                            # What has reached the device since it was mounted.
    disk.cut()                                      # As if its power failed: unsynced data is lost.
"""
import contextlib
import fcntl
import os
import pathlib
import stat
import struct
import subprocess

LOOPS = 16
SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2  # EXT4_IOC_SHUTDOWN of linux/ext4.h.


class LoopDisk:
    def __init__(self, image, folder, mib):
        self.image, self.folder, self.mib = image, folder, mib

    def make(self, *options):
        """Why the disk could not be made; nothing on success. `options` are for mkfs.ext4."""
        # A container starts without these devices. Other tests may be creating them, too.
        for name, kind, device in [("loop-control", stat.S_IFCHR, os.makedev(10, 237)),
                                   *((f"loop{i}", stat.S_IFBLK, os.makedev(7, i)) for i in range(LOOPS))]:
            with contextlib.suppress(OSError):
                os.mknod(f"/dev/{name}", 0o600 | kind, device)
        with open(self.image, "wb") as file:
            file.truncate(self.mib << 20)
        try:
            subprocess.run(["mkfs.ext4", "-q", *options, self.image], check=True, capture_output=True, text=True)
            self.folder.mkdir(parents=True)
            self.mount()
        except FileNotFoundError as error:
            return str(error)
        except subprocess.CalledProcessError as error:
            return error.stderr.strip().splitlines()[0]
        return None

    def mount(self):
        subprocess.run(["mount", "-o", "loop", self.image, self.folder], check=True, capture_output=True, text=True)

    def unmount(self, check=True):
        subprocess.run(["umount", self.folder], check=check, capture_output=True)

    def cut(self):
        folder = os.open(self.folder, os.O_RDONLY)
        try:
            fcntl.ioctl(folder, SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
        finally:
            os.close(folder)

    def written_bytes(self):
        device = os.stat(self.folder).st_dev
        fields = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
        return int(fields[6]) * 512
