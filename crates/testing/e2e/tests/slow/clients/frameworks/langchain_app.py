"""LangChain: the vector store, both caches and the chat history."""

from common import URL, embed, embed_all, expect
from langchain_core.embeddings import Embeddings
from langchain_core.outputs import Generation
from langchain_redis import RedisCache, RedisChatMessageHistory, RedisConfig, RedisSemanticCache, RedisVectorStore
from redisvl.query.filter import Num, Tag


class Words(Embeddings):
    embed_query = staticmethod(embed)
    embed_documents = staticmethod(embed_all)


def vector_store(storage: str) -> None:
    schema = [{"name": "kind", "type": "tag"}, {"name": "year", "type": "numeric"}]
    config = RedisConfig(index_name=storage, redis_url=URL, storage_type=storage, metadata_schema=schema)
    store = RedisVectorStore(Words(), config)
    texts = ["green tea", "black tea with milk", "steel kettle"]
    metadata = [{"kind": "hot-drink", "year": 2020}, {"kind": "hot-drink", "year": 2024}, {"kind": "tool", "year": 2024}]
    store.add_texts(texts, metadata, keys=["a", "b", "c"])
    expect([it.page_content for it in store.similarity_search("green tea", k=2)], texts[:2])
    recent_drinks = (Tag("kind") == "hot-drink") & (Num("year") > 2020)
    expect([it.page_content for it in store.similarity_search("green tea", filter=recent_drinks)], [texts[1]])
    expect(store.similarity_search_with_score("kettle steel", k=1)[0][1], 0)
    expect(store.max_marginal_relevance_search("green tea", k=2)[0].page_content, texts[0])
    store.delete(["a"])
    expect(store.similarity_search("green tea", k=1)[0].page_content, texts[1])


def caches() -> None:
    prompt = "What is the capital of France?"
    semantic = RedisSemanticCache(Words(), redis_url=URL, distance_threshold=0.15)
    for cache, repeated in (RedisCache(redis_url=URL), prompt), (semantic, "what is the capital city of France"):
        cache.update(prompt, "model", [Generation(text="Paris")])
        expect(cache.lookup(repeated, "model")[0].text, "Paris")
        expect(cache.lookup("How do I boil rice?", "model"), None)
        cache.clear()
        expect(cache.lookup(repeated, "model"), None)


def chat_history() -> None:
    history = RedisChatMessageHistory("chat-1", redis_url=URL)
    # If the index exists, this class reads FT.INFO as a list. In RESP3, the default of redis-py 8, Redis too replies with a map.
    other = RedisChatMessageHistory("chat-2", redis_url=f"{URL}?protocol=2")
    history.add_user_message("Are the trains running?")
    history.add_ai_message("Yes")
    other.add_user_message("Hello")
    expect([it.content for it in history.messages], ["Are the trains running?", "Yes"])
    expect([it["content"] for it in history.search_messages("trains")], ["Are the trains running?"])
    history.clear()
    expect((len(history), len(other)), (0, 1))


vector_store("hash")
vector_store("json")
caches()
chat_history()
