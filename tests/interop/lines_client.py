"""Sends 500 lines to the Unix socket of an ingress, whose path is the argument, and stays until it is ended."""

import signal
import socket
import sys
import time

with socket.socket(socket.AF_UNIX) as connection:
    while connection.connect_ex(sys.argv[1]) != 0:
        time.sleep(0.05)
    for number in range(500):
        connection.sendall(f"level,tank=t{number % 3} v={number}\n".encode())
    # The ingress closes the connection once it has read everything.
    connection.shutdown(socket.SHUT_WR)
    connection.recv(1)
signal.pause()
