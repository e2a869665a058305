"""A client of the Foxglove WebSocket protocol, from the package robo-ws-bridge: `foxglove_peer.py URL TOPIC...`.

It prints JSON lines, the first with the event `ready` before it subscribes. Messages are decoded by the advertised schemas.
On its standard input it takes `play`, `pause` and `seek NS`.
"""

import asyncio
import json
import struct
import sys

from mcap.records import Schema
from mcap_peer import plain
from mcap_ros2.decoder import DecoderFactory
from robo_ws_bridge import PlaybackCommand, PlaybackStatus, WebSocketBridgeClient
from robo_ws_bridge.server import _PLAYBACK_CONTROL_HEADER, _PLAYBACK_STATE_HEADER
from robo_ws_bridge.ws_types import BinaryOpCodes


def emit(event, **fields):
    print(json.dumps({"event": event, **fields}), flush=True)


class Client(WebSocketBridgeClient):
    """The package has playback control in its server alone; the layouts are taken from there."""

    async def _handle_binary(self, data):
        if data[0] != BinaryOpCodes.PLAYBACK_STATE:
            return await super()._handle_binary(data)
        _, status, time, _, did_seek, _ = _PLAYBACK_STATE_HEADER.unpack_from(data)
        emit(PlaybackStatus(status).name.lower(), time=time, did_seek=bool(did_seek), request=data[_PLAYBACK_STATE_HEADER.size :].decode())

    async def control(self, name, time=None):
        command = PlaybackCommand.PLAY if name == "play" else PlaybackCommand.PAUSE
        request = _PLAYBACK_CONTROL_HEADER.pack(command, 1.0, time is not None, int(time or 0), len(name))
        await self._websocket.send(struct.pack("B", BinaryOpCodes.PLAYBACK_CONTROL_REQUEST) + request + name.encode())


def show(channel, time, payload):
    schema = Schema(channel["id"], channel["schema"].encode(), channel["schemaEncoding"], channel["schemaName"])
    emit("message", topic=channel["topic"], time=time, value=plain(DecoderFactory().decoder_for(channel["encoding"], schema)(payload)))


async def main(url, *topics):
    client = Client(url)
    client.on_message(show)
    await client.connect()
    while not client.channels or not set(topics) <= {it["topic"] for it in client.channels.values()}:
        await asyncio.sleep(0.01)
    if "playbackControl" in client.server_info["capabilities"]:
        await client.control("pause")
    emit("ready", server=client.server_info, topics=sorted(it["topic"] for it in client.channels.values()))
    for topic in topics:
        await client.subscribe(topic)
    while line := await asyncio.to_thread(sys.stdin.readline):
        await client.control(*line.split())


asyncio.run(main(*sys.argv[1:]))
