"""LangGraph: checkpoints with interrupts and history, and the long-term store."""

import asyncio
import operator
import uuid
from typing import Annotated, Any, TypedDict

from common import DIMENSIONS, URL, embed_all, expect
from langgraph.checkpoint.redis import AsyncRedisSaver, RedisSaver, ShallowRedisSaver
from langgraph.graph import START, StateGraph
from langgraph.store.redis import RedisStore
from langgraph.types import Command, interrupt


class State(TypedDict):
    log: Annotated[list[str], operator.add]


def workflow(saver: Any) -> Any:
    graph = StateGraph(State)
    graph.add_node("draft", lambda _: {"log": ["draft"]})
    graph.add_node("review", lambda _: {"log": [interrupt("approve?")]})
    return graph.add_edge(START, "draft").add_edge("draft", "review").compile(checkpointer=saver)


def new_thread() -> dict[str, Any]:
    return {"configurable": {"thread_id": str(uuid.uuid4())}}


def checkpoints(kind: Any, steps: list[int]) -> None:
    thread, other = new_thread(), new_thread()
    with kind.from_conn_string(URL, ttl={"default_ttl": 60, "refresh_on_read": True}) as saver:
        saver.setup()
        for config in thread, other:
            workflow(saver).invoke({"log": ["start"]}, config)
    with kind.from_conn_string(URL) as saver:
        saver.setup()
        graph = workflow(saver)
        expect(graph.get_state(thread).next, ("review",))
        expect(graph.invoke(Command(resume="yes"), thread), {"log": ["start", "draft", "yes"]})
        expect([state.metadata["step"] for state in graph.get_state_history(thread)], steps)
        saver.delete_thread(thread["configurable"]["thread_id"])
        expect(list(saver.list(thread)), [])
        expect(graph.get_state(other).values, {"log": ["start", "draft"]})


async def async_checkpoints() -> None:
    async with AsyncRedisSaver.from_conn_string(URL) as saver:
        graph, thread = workflow(saver), new_thread()
        await graph.ainvoke({"log": []}, thread)
        expect(await graph.ainvoke(Command(resume="no"), thread), {"log": ["draft", "no"]})
        expect([it.metadata["step"] async for it in saver.alist(thread, filter={"source": "loop"}, limit=2)], [2, 1])


def memories() -> None:
    with RedisStore.from_conn_string(URL, index={"dims": DIMENSIONS, "embed": embed_all, "fields": ["text"]}) as store:
        store.setup()
        first, second = ("users", "u1"), ("users", "u-2")
        store.put(first, "drink", {"text": "likes coffee"})
        store.put(first, "drink", {"text": "likes green tea"})
        store.put(first, "home-town", {"text": "lives in Oslo", "kind": "fact"})
        store.put(second, "drink", {"text": "likes milk"})
        expect(store.get(first, "drink").value, {"text": "likes green tea"})
        expect(store.get(second, "drink").value, {"text": "likes milk"})
        expect(len(store.search(("users",))), 3)
        expect([it.key for it in store.search(first, query="green tea", limit=1)], ["drink"])
        expect([it.key for it in store.search(first, filter={"kind": "fact"})], ["home-town"])
        expect(set(store.list_namespaces(prefix=("users",))), {first, second})
        store.delete(first, "drink")
        expect(store.get(first, "drink"), None)


checkpoints(RedisSaver, [2, 1, 0, -1])
checkpoints(ShallowRedisSaver, [2])
asyncio.run(async_checkpoints())
memories()
