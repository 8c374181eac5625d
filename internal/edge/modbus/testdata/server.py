"""A pymodbus server with units 1 and 2: server.py tcp | rtuovertcp | rtu PATH

Commands on standard input: "set ADDRESS VALUE" creates or changes a holding register of unit 1, and "mute ADDRESS"
ignores reads of it. Other units do not respond.
"""
import asyncio
import logging
import os
import sys
import tty

from pymodbus.datastore import (
    ModbusServerContext,
    ModbusSlaveContext,
    ModbusSparseDataBlock,
)
from pymodbus.exceptions import NoSuchSlaveException
from pymodbus.payload import BinaryPayloadBuilder
from pymodbus.server.async_io import ModbusSerialServer, ModbusTcpServer
from pymodbus.transaction import ModbusRtuFramer, ModbusSocketFramer

muted = set()


class Block(ModbusSparseDataBlock):
    def validate(self, address, count=1):
        if address in muted:
            raise NoSuchSlaveException("muted")
        return super().validate(address, count)


def holding_registers():
    values = {0: 215, 1: 0b100, 3: 33, 4: 0x8000}
    for start, byteorder, wordorder in (100, ">", ">"), (200, ">", "<"), (300, "<", ">"), (400, "<", "<"):
        b = BinaryPayloadBuilder(byteorder=byteorder, wordorder=wordorder)
        b.add_16bit_int(-1234)
        b.add_16bit_uint(54321)
        b.add_32bit_int(-123456789)
        b.add_32bit_uint(4000000001)
        b.add_64bit_int(-1234567890123456)
        b.add_64bit_uint(1234567890123456)
        b.add_32bit_float(21.52)
        b.add_64bit_float(3.141592653589793)
        values.update(enumerate(b.to_registers(), start))
    b = BinaryPayloadBuilder(byteorder=">")
    b.add_string("OFF \0x")
    values.update(enumerate(b.to_registers(), 10))
    return Block(values)


def null_modem(path):
    """Connects two pseudo-terminals, links path to one, and returns the name of the other."""
    (a, client), (b, server) = os.openpty(), os.openpty()
    tty.setraw(client)
    loop = asyncio.get_running_loop()
    loop.add_reader(a, lambda: os.write(b, os.read(a, 1024)))
    loop.add_reader(b, lambda: os.write(a, os.read(b, 1024)))
    os.symlink(os.ttyname(client), path)
    return os.ttyname(server)


async def main(mode, path=None):
    holding = holding_registers()
    context = ModbusServerContext(single=False, slaves={
        1: ModbusSlaveContext(hr=holding, ir=Block({0: 7}), co=Block([0] * 9 + [1]), di=Block([1, 0]), zero_mode=True),
        2: ModbusSlaveContext(hr=Block({0: 2}), zero_mode=True),
    })
    if mode == "rtu":
        server = ModbusSerialServer(context, port=null_modem(path), ignore_missing_slaves=True)
        await server.start()
        print("ok", path, flush=True)
    else:
        framer = ModbusSocketFramer if mode == "tcp" else ModbusRtuFramer
        server = ModbusTcpServer(context, framer, address=("127.0.0.1", 0), ignore_missing_slaves=True)
        server.task = asyncio.create_task(server.serve_forever())
        await server.serving
        print(f"ok 127.0.0.1:{server.server.sockets[0].getsockname()[1]}", flush=True)
    while words := (await asyncio.to_thread(sys.stdin.readline)).split():
        if words[0] == "set":
            holding.values[int(words[1])] = int(words[2])
        else:
            muted.add(int(words[1]))
        print("ok", flush=True)


logging.disable()
asyncio.run(main(*sys.argv[1:]))
