-- Instances of cjson with settings of their own, beside those of the script.
local out = {}
local function say(...) out[#out + 1] = table.concat({...}, ' ') end
local one, two = cjson.new(), cjson.new()
one.encode_number_precision(3)
two.encode_sparse_array(true)
local sparse = {[1] = 1, [100] = 2}
say(one.encode({1 / 3}), two.encode({1 / 3}), cjson.encode({1 / 3}))
say(tostring(pcall(one.encode, sparse)), two.encode(sparse), tostring(pcall(cjson.encode, sparse)))
say(one.encode_number_precision(), two.encode_number_precision(), cjson.encode_number_precision())
say(one.decode_max_depth(2), two.decode_max_depth())
say(select(2, pcall(one.decode, '[[[1]]]')))
say(#two.decode('[[[1]]]'), tostring(one.null == cjson.null), one._NAME, one._VERSION)
say(type(one.new()), one.new().encode_number_precision())
say(select(2, pcall(one.encode_invalid_numbers, 'x\255y')))
say(select(2, loadstring('x = "a\\65\255b" 5')))
say(select(2, loadstring('x = [==[a\nb]==] 5')))
say(select(2, loadstring('x = 5 "a\\65\255b"')))
say(select(2, loadstring('x = 5 [==[\na\r\nb]==]')))
say(select(2, loadstring('\255\1')))
say(select(2, loadstring('x = \1')))
return table.concat(out, '\n')
