"""Orders and their bills with nats.py as it is (pip install nats-py), through the loss of a region. Against geomq dev:

    geomq group create BILLING --topic 'orders.created.*' --max-deliver 10 --yes
    python3 tour.py nats://127.0.0.1:4222,nats://127.0.0.1:4223 100

A recipe: it does what tour.mjs does, which tests run. They don't run this one.
"""

import asyncio
import json
import random
import re
import sys
import uuid

import nats
import nats.errors

LOST = (nats.errors.Error, asyncio.TimeoutError)


async def place(nc, order):
    """2. Produce: under one id, again and again, until a log has the message and another region has, too."""
    body = json.dumps(order).encode()
    while True:
        try:
            ack = await nc.jetstream().publish(f"orders.created.{order['id']}", body, timeout=5, headers={"Nats-Msg-Id": order["id"]})
            answer = await nc.request(f"geomq.confirm.{ack.stream}", str(ack.seq).encode(), timeout=5)
            if json.loads(answer.data)["confirmed"]:
                return print("placed", order["id"], "in", ack.stream)
        except (nats.errors.MaxPayloadError, nats.errors.ConnectionClosedError):
            raise
        except LOST:
            pass
        await asyncio.sleep(0.2)


async def work(nc, stream):
    """3. Work for the group: on the log of every region. Where it isn't this region's turn, a fetch brings nothing."""
    consumer = await nc.jetstream().pull_subscribe_bind("BILLING", stream)
    while True:
        try:
            for m in await consumer.fetch(100, timeout=2):
                await bill(nc, m)
        except LOST:
            await asyncio.sleep(0.2)  # there was none, or the connection is failing over


async def bill(nc, m):
    """4. Say what has become of an entry. It may come twice: give the bill its order's id as a key."""
    order, at = json.loads(m.data), m.metadata
    if order["cents"] <= 0:
        dead = {"offset": at.sequence.stream, "deliveries": at.num_delivered, "reason": "invalid order"}
        refusal = await nc.request(f"GEOMQ.API.GIVEUP.{at.stream}.BILLING", json.dumps(dead).encode(), timeout=5)
        if refusal.data:
            return print(refusal.data.decode(), file=sys.stderr)  # it is redelivered
        print("given up", order["id"])
    elif random.random() < 0.1:
        return await m.nak(delay=0.1 * at.num_delivered)  # the bank is busy
    else:
        print("billed", order["id"])
    await m.ack()


async def main(servers, count):
    # 1. Connect: to the regions in their order, leaving an unreachable one within 15 s, and retrying forever.
    nc = await nats.connect(servers.split(","), dont_randomize=True, max_reconnect_attempts=-1, ping_interval=5, max_outstanding_pings=2)
    streams = json.loads((await nc.request("$JS.API.STREAM.NAMES", b"", timeout=5)).data)["streams"]
    members = [asyncio.create_task(work(nc, s)) for s in streams if re.match(r"ORDERS(-\d+)?@(?!all$)", s)]
    for n in range(1, int(count) + 1):
        await place(nc, {"id": str(uuid.uuid4()), "cents": n % 50})
        await asyncio.sleep(0.02)
    await asyncio.gather(*members)


asyncio.run(main(*sys.argv[1:]))
