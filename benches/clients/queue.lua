-- For scenarios.py: a job queue in the style of real ones, with many declared keys, a computed key for each job,
-- packed options and an event stream. ARGV is the step, the options as MessagePack, and the step's own arguments.
local waiting, running, finished, scheduled, settings, counter, events, marker = unpack(KEYS)
local step, options = ARGV[1], cmsgpack.unpack(ARGV[2])

local function announce(event, id)
    local length = redis.call("HGET", settings, "max-events") or 1000
    redis.call("XADD", events, "MAXLEN", "~", length, "*", "event", event, "id", id)
end

local function is_paused()
    local paused, concurrency = unpack(redis.call("HMGET", settings, "paused", "concurrency"))
    return paused or (concurrency and redis.call("LLEN", running) >= tonumber(concurrency))
end

if step == "add" then
    local id = redis.call("INCR", counter)
    local retries = cjson.encode({ attempts = options.attempts, keep = options.keep })
    redis.call("HSET", options.prefix .. id, "data", ARGV[3], "retries", retries, "added", options.now)
    redis.call("LPUSH", waiting, id)
    if not is_paused() then
        redis.call("ZADD", marker, 0, "0")
    end
    announce("waiting", id)
    return id
elseif step == "take" then
    local due = redis.call("ZRANGEBYSCORE", scheduled, "-inf", options.now, "LIMIT", 0, 1000)
    assert(#due == 0 and not is_paused())
    local id = redis.call("LMOVE", waiting, running, "RIGHT", "LEFT")
    local job = options.prefix .. id
    redis.call("SET", job .. ":lock", options.worker, "EX", 3600)
    redis.call("HSET", job, "taken", options.now)
    redis.call("HINCRBY", job, "attempt", 1)
    announce("running", id)
    return redis.call("HGETALL", job)
end

local id = ARGV[3]
local job = options.prefix .. id
assert(redis.call("GET", job .. ":lock") == options.worker)
redis.call("DEL", job .. ":lock")
redis.call("LREM", running, -1, id)
redis.call("HSET", job, "result", ARGV[4], "finished", options.now)
redis.call("ZADD", finished, options.now, id)
local excess = redis.call("ZCARD", finished) - cjson.decode(redis.call("HGET", job, "retries")).keep
if excess > 0 then
    for _, old in ipairs(redis.call("ZRANGE", finished, 0, excess - 1)) do
        redis.call("DEL", options.prefix .. old)
    end
    redis.call("ZREMRANGEBYRANK", finished, 0, excess - 1)
end
announce("finished", id)
return redis.call("LLEN", waiting)
