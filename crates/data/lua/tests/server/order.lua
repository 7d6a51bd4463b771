-- The order of pairs and the lengths of tables with holes, after random histories.
math.randomseed(7)
local out = {}
local words = {}
for i = 1, 60 do
  local word = {}
  for j = 1, math.random(1, 14) do word[j] = string.char(math.random(97, 122)) end
  words[i] = table.concat(word)
end
local function key()
  local kind = math.random(10)
  if kind <= 4 then return words[math.random(60)] end
  if kind <= 8 then return math.random(20) end
  if kind == 9 then return math.random(-5, 5) / 2 end
  return math.random(2) == 1
end
local function show(t)
  local line = {#t .. ':'}
  for k in pairs(t) do line[#line + 1] = tostring(k) end
  out[#out + 1] = table.concat(line, ' ')
end
for round = 1, 150 do
  local t = {}
  if round % 5 == 1 then t = {1, 2, 3, x = 1, y = 2} end
  if round % 5 == 2 then t = {1, nil, 3, nil} end
  if round % 5 == 3 then t = {unpack(words, 1, round % 20)} end
  for i = 1, math.random(70) do
    local what = math.random(12)
    if what <= 7 then t[key()] = i
    elseif what <= 9 then t[key()] = nil
    elseif what == 10 then t[#t + 1] = i
    elseif what == 11 then if #t > 0 then table.insert(t, math.random(#t), i) else table.insert(t, i) end
    else table.remove(t, math.random(math.max(1, #t))) end
    if i % 20 == 0 then show(t) end
  end
  show(t)
end
local names = {}
for i, word in ipairs(words) do names[word] = {i, [word] = i} end
out[#out + 1] = cjson.encode(names)
out[#out + 1] = cjson.encode(cjson.decode(cjson.encode(names)))
out[#out + 1] = struct.pack('s', cmsgpack.pack(names)):gsub('[^%w]', '.')
local big = {}
for i = 1, 1000 do big['key:' .. i] = i end
for i = 1, 1000, 3 do big['key:' .. i] = nil end
for i = 1, 100 do big[i * i] = i end
show(big)
return table.concat(out, '\n')
