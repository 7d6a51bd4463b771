-- Values, texts and formats by chance through cjson, cmsgpack, struct and bit: results and messages.
math.randomseed(11)
local out, random = {}, math.random
local function pick(list) return list[random(#list)] end
local function shown(s) return (tostring(type(s) == 'table' and 'table' or s):gsub('[^%w%p ]', function(c) return ('\\%02x'):format(c:byte()) end)) end
local function say(...)
  local line = {}
  for i = 1, select('#', ...) do line[i] = shown((select(i, ...))) end
  out[#out + 1] = table.concat(line, '|')
end
local texts = {'', 'a', 'name', 'two words', '"quoted"', 'a/b\\c', 'tab\tnew\nline', '\0zero', 'h\195\169', '\255\254', '12', '\127', 'x\r\f\b'}
local numbers = {0, 1, -1, 0.1, 1 / 3, 2 ^ 31, -2 ^ 31, 2 ^ 53, 1e15, 1e14, 123456789012345, 1e100, -1e-7, 3.0, 255, 65536, 1e-320, 5e14}
local function value(depth)
  local kind = random(depth > 0 and 9 or 6)
  if kind <= 2 then return pick(texts) end
  if kind <= 4 then return pick(numbers) end
  if kind == 5 then return random(2) == 1 end
  if kind == 6 then return cjson.null end
  local t = {}
  if kind == 7 then for i = 1, random(5) do t[i] = value(depth - 1) end
  elseif kind == 8 then for i = 1, random(5) do t[pick(texts)] = value(depth - 1) end
  else for i = 1, random(4) do t[random(2) == 1 and random(30) or pick(numbers)] = value(depth - 1) end end
  return t
end
local json, packed = {}, {}
for i = 1, 250 do
  local v = value(3)
  local ok, text = pcall(cjson.encode, v)
  say(ok, text)
  if ok then json[#json + 1] = text say(pcall(function() return cjson.encode(cjson.decode(text)) end)) end
  local ok, text = pcall(cmsgpack.pack, v)
  say(ok, text)
  if ok then packed[#packed + 1] = text say(pcall(function() return cjson.encode(cmsgpack.unpack(text)) end)) end
end
local pieces = {'{', '}', '[', ']', ':', ',', '"', '\\', '\\u12', '\\ud800', 'nul', 'true', '-', '1e', '0x1', '.5', ' ', '\0', 'NaN', 'inf', '+1', '01'}
local function broken(text)
  for i = 1, random(3) do
    local at = random(#text + 1)
    if random(2) == 1 then text = text:sub(1, at - 1) .. pick(pieces) .. text:sub(at)
    else text = text:sub(1, at - 1) .. text:sub(at + random(4)) end
  end
  return text
end
for i = 1, 700 do
  local text = broken(pick(json))
  say(text, pcall(function() return cjson.encode(cjson.decode(text)) end))
end
for i = 1, 400 do
  local text = broken(pick(packed))
  say(pcall(function() return cjson.encode({cmsgpack.unpack(text)}) end))
  say(pcall(cmsgpack.unpack_one, text, random(4) - 1))
end
local options = {'b', 'B', 'h', 'H', 'i', 'I', 'i3', 'I7', 'l', 'L', 'f', 'd', 's', 'c3', 'x', '>', '<', '!4', '!', ' ', 'i8', 'c0', 'z'}
for i = 1, 500 do
  local format, values = {}, {}
  for j = 1, random(6) do format[j] = pick(options) values[j] = random(4) == 1 and pick(texts) or pick(numbers) end
  format = table.concat(format)
  local ok, text = pcall(struct.pack, format, unpack(values))
  say(format, ok, text)
  say(pcall(struct.size, format))
  if ok then say(pcall(struct.unpack, format, text)) say(pcall(struct.unpack, format, text, random(5))) end
end
return table.concat(out, '\n')
