-- What scripts may not do, and how it is said.
local out = {}
local function try(f, ...) out[#out + 1] = tostring((select(2, pcall(f, ...)))):gsub('0x%x+', 'address') end
local function run(text) try(function() return assert(loadstring(text, '@text'))() end) end
for _, text in ipairs{
  'return nothing', 'nothing = 1', 'return nothing.x', 'nothing()', 'function nothing() end', 'return _G.nothing',
  '_G.nothing = 1', 'string.x = 1', 'string.format = nil', 'cjson.x = 1', 'math.pi = 3', 'rawset(_G, "x", 1)',
  'rawset(string, "x", 1)', 'return rawget(_G, "nothing")', 'setmetatable(_G, {})', 'setmetatable(string, {})',
  'setmetatable(_G, nil)', 'return type(getmetatable(_G))', 'getmetatable(_G).__index = nil', 'return type(getmetatable(""))',
  'getmetatable("").__index = nil', 'getmetatable("").x = 1', 'return getmetatable("").__index == string',
  'setmetatable(getmetatable(""), {})', 'table.insert(string, 1)', 'table.remove(string)', 'table.sort(string)',
  'return #string', 'return next(os)', 'return os.time', 'return print', 'return io', 'return debug', 'return require',
  'return dofile', 'return newproxy', 'return getfenv', 'return setfenv', 'return module', 'return package', 'return arg',
  'return loadstring("\27Lua")', 'return load(function() return nil end)', 'return type(string.dump)', 'x, y = 1, 2',
  'local _G = {} _G.x = 1 return _G.x', 'return ("x"):nothing()', 'return tostring(cjson.null)', 'return _VERSION',
  'for k in pairs(_G) do if k == "nothing" then return k end end', 'return collectgarbage("count") > 0',
  'error()', 'error(nil)', 'error("x", 2)', 'error(setmetatable({}, {__tostring = function() return "y" end}))',
  'string.rep()', '("x"):rep({})', 'return ("x"):rep(-1)', 'tostring()', 'setmetatable({}, 1)', 'coroutine.yield()',
  'return table.getn({1, 2})', 'table.setn({}, 1)', 'return math.mod(5, 3)', 'return string.gfind == string.gmatch',
  'local t = setmetatable({}, {__newindex = string}) t.x = 1', 'return unpack({}, 1, 8000)', 'return (select("#", unpack({}, 1, 7990)))',
} do run(text) end
return table.concat(out, '\n')
