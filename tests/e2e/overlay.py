"""A data directory as it is on a read-only root file system."""
import contextlib

from support import run


@contextlib.contextmanager
def overlay(card, data):
    """Mounts the card with its changes in RAM, as a read-only root file system does."""
    ram = card.with_name("ram")
    ram.mkdir(exist_ok=True)
    run("mount", "-t", "tmpfs", "none", ram)
    try:
        (ram / "upper").mkdir(mode=0o700)
        (ram / "work").mkdir()
        run("mount", "-t", "overlay", "overlay", "-o", f"lowerdir={card},upperdir={ram}/upper,workdir={ram}/work", data)
        try:
            yield
        finally:
            run("umount", "-l", data)
    finally:
        run("umount", "-l", ram)
