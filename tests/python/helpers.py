import os
import queue
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

ROOT = Path(__file__).parents[2]
BUILT = Path(os.environ.get("TIDEWIRE_BUILT", Path.home() / ".cache/tidewire/target/demo"))
TIMEOUT = 30


def command(words):
    words = [str(word) for word in words]
    return [sys.executable, *words] if words[0].endswith(".py") or words[0] in ("-c", "-m") else words


def run(*words, code=0):
    done = subprocess.run(command(words), capture_output=True, text=True, timeout=6 * TIMEOUT, check=False)
    assert code in (None, done.returncode), f"{done.stdout}\n{done.stderr}"
    return done


def until(done):
    end = time.monotonic() + TIMEOUT
    while not (found := done()):
        assert time.monotonic() < end, "it never came to that"
        time.sleep(0.02)
    return found


def shared_files(domain):
    return set(Path("/dev/shm").glob(f"tidewire_{os.getuid()}_{domain}_*"))


class Program:
    def __init__(self, words):
        self.process = subprocess.Popen(command(words), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.lines = queue.Queue()
        threading.Thread(target=lambda: [self.lines.put(it.rstrip()) for it in self.process.stdout], daemon=True).start()

    def line(self):
        return self.lines.get(timeout=TIMEOUT)

    def interrupt(self):
        """Its exit code after Ctrl-C."""
        self.process.send_signal(signal.SIGINT)
        return self.process.wait(TIMEOUT)

    def end(self):
        try:
            self.process.stdin.close()
            self.interrupt()
        finally:
            self.process.kill()
