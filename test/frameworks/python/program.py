"""Applications that use nats-py and FastStream with their default settings. See ../doc.go."""

import asyncio
import contextlib
import itertools
import logging
import ssl
import sys
from collections.abc import AsyncIterator

import nats
from faststream.nats import JStream, NatsBroker, PullSub
from faststream.security import BaseSecurity
from nats.aio.msg import Msg
from nats.js import JetStreamContext
from nats.js.api import AckPolicy, ConsumerConfig

ORDERS = "orders"  # the log and its subject

log = logging.getLogger(__name__)
scenario, url, certificates = sys.argv[1:]
tls = ssl.create_default_context(cafile=f"{certificates}/ca.crt")
tls.load_cert_chain(f"{certificates}/client.crt", f"{certificates}/client.key")


async def on_message(message: Msg) -> None:
    print("received", message.data.decode(), flush=True)


async def on_body(body: str) -> None:
    print("received", body, flush=True)


async def fetch_forever(js: JetStreamContext) -> None:
    subscription = await js.pull_subscribe(ORDERS, durable=scenario)
    while True:
        try:
            for message in await subscription.fetch(10):
                await on_message(message)
                await message.ack()
        except (nats.errors.Error, asyncio.TimeoutError) as error:
            log.warning("fetch: %r", error)
            await asyncio.sleep(0.1)


async def ack_later(message: Msg) -> None:
    await asyncio.sleep(3)
    await message.ack()


async def consume_slowly(messages: AsyncIterator[Msg], nth: int) -> None:
    """Acknowledges every nth message after 3 s."""
    acks: list[asyncio.Task[None]] = []  # the event loop does not keep its tasks alive
    count = 0
    async for message in messages:
        await on_message(message)
        count += 1
        if count % nth == 0:
            acks.append(asyncio.create_task(ack_later(message)))


async def pulled(js: JetStreamContext, policy: AckPolicy) -> AsyncIterator[Msg]:
    config = ConsumerConfig(ack_policy=policy, ack_wait=10)
    subscription = await js.pull_subscribe(ORDERS, durable=scenario, config=config)
    while True:
        with contextlib.suppress(asyncio.TimeoutError):
            for message in await subscription.fetch(10):
                yield message


async def on_reconnect() -> None:
    print("reconnected", flush=True)


async def run_nats_py() -> None:
    js = (await nats.connect(url, tls=tls, reconnected_cb=on_reconnect)).jetstream()
    match scenario:
        case "py-push":
            await js.subscribe(ORDERS, durable=scenario, cb=on_message)
        case "py-pull":
            await fetch_forever(js)
        case "py-ordered":
            await js.subscribe(ORDERS, ordered_consumer=True, cb=on_message)
        case "py-explicit":
            await consume_slowly(pulled(js, AckPolicy.EXPLICIT), 1)
        case "py-all":
            await consume_slowly(pulled(js, AckPolicy.ALL), 5)
        case "py-local":
            await js.add_stream(name=scenario)
            subscription = await js.subscribe(ORDERS, durable=scenario, config=ConsumerConfig(ack_wait=10))
            await consume_slowly(subscription.messages, 1)
        case _:
            sys.exit(f"unknown scenario {scenario}")


async def publish_forever(broker: NatsBroker) -> None:
    for number in itertools.count(1):
        body = f"faststream-{number}"
        try:
            await broker.publish(body, ORDERS, stream=ORDERS)
            print("sent", body, flush=True)
        except (nats.errors.Error, asyncio.TimeoutError) as error:
            log.warning("publish: %r", error)
        await asyncio.sleep(0.5)


async def run_faststream() -> None:
    broker = NatsBroker(url, security=BaseSecurity(ssl_context=tls), logger=None)
    stream = JStream(ORDERS)
    match scenario:
        case "faststream-default":
            broker.subscriber(ORDERS, stream=stream)(on_body)
        case "faststream-push":
            broker.subscriber(ORDERS, stream=stream, durable=scenario)(on_body)
        case "faststream-pull":
            broker.subscriber(ORDERS, stream=stream, durable=scenario, pull_sub=PullSub())(on_body)
        case "faststream-publish":
            await broker.start()
            await publish_forever(broker)
        case _:
            sys.exit(f"unknown scenario {scenario}")
    await broker.start()


async def main() -> None:
    await (run_faststream() if scenario.startswith("faststream-") else run_nats_py())
    await asyncio.Event().wait()


logging.basicConfig(format="%(asctime)s %(name)s: %(message)s")
asyncio.run(main())
