"""A TCP proxy on loopback that can hold bytes and cut connections."""

import asyncio
import socket
import struct
import threading
from contextlib import suppress

HOST = "127.0.0.1"
# With a linger time of zero, closing a socket resets its connection.
NO_LINGER = struct.pack("ii", 1, 0)


class Proxy:
    """Forwards from `port` to `broker_port` on its own thread."""

    def __init__(self, port: int, broker_port: int) -> None:
        self.address = f"{HOST}:{port}"
        self._port, self._broker_port = port, broker_port
        self._writers: set[asyncio.StreamWriter] = set()
        self._is_flowing = asyncio.Event()
        self._is_flowing.set()
        self._loop = asyncio.new_event_loop()
        threading.Thread(target=self._loop.run_forever, daemon=True).start()
        self.start()

    def start(self) -> None:
        listening = asyncio.start_server(self._serve, HOST, self._port)
        self._server = asyncio.run_coroutine_threadsafe(listening, self._loop).result()

    def stop(self, *, reset: bool) -> None:
        """Closes or resets all connections, and refuses new ones."""
        asyncio.run_coroutine_threadsafe(self._stop(reset), self._loop).result()

    def hold(self) -> None:
        """Delays all bytes and closes, in both directions, until `release`."""
        self._loop.call_soon_threadsafe(self._is_flowing.clear)

    def release(self) -> None:
        self._loop.call_soon_threadsafe(self._is_flowing.set)

    async def _stop(self, reset: bool) -> None:
        self._server.close()
        for writer in self._writers:
            if reset and not writer.is_closing():
                writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, NO_LINGER)
            writer.transport.abort()

    async def _serve(self, from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        try:
            from_broker, to_broker = await asyncio.open_connection(HOST, self._broker_port)
        except OSError:
            to_client.close()
            return
        if not self._server.is_serving():
            to_client.close()
        await asyncio.gather(self._forward(from_client, to_broker), self._forward(from_broker, to_client))

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._writers.add(writer)
        with suppress(OSError):
            while data := await reader.read(1 << 16):
                await self._is_flowing.wait()
                writer.write(data)
                await writer.drain()
        await self._is_flowing.wait()
        self._writers.remove(writer)
        writer.close()
