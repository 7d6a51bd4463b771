//! Numbers as text: the quick way for those of people writes what the general one does.

use crate::programs::output_of;

const PROGRAM: &str = r#"
local seed = 42
local function draw(most)
  seed = seed * 16807 % 2147483647
  return seed % most
end
local function check(number)
  local quick, general = tostring(number), string.format('%.14g', number)
  if quick ~= general then print(quick, general) end
end
for power = 0, 17 do
  for _ = 1, 400 do
    local number = (draw(1000000000) * 10 ^ draw(8) + draw(100000000)) / 10 ^ power
    check(number) check(-number) check(number / 3) check(number * (1 + 2 ^ -52)) check(draw(100000) / 10000)
  end
end
for _, number in ipairs { 0.1, 0.5, 0.0001, 0.00011, 0.00009, 99.995, 1.005, 1e13 + 0.5, 12345678901234.5, 1 / 0, -1 / 0, 0.30000000000000004 } do
  check(number)
end
print(0.1, -2.05, 1234.0007, 0.1 + 0.2, 99999999999.125)
"#;

#[test]
fn decimals_are_written_as_c_writes_them() {
    let output = output_of(PROGRAM.as_bytes(), "numbers", false);
    assert_eq!(String::from_utf8_lossy(&output), "0.1\t-2.05\t1234.0007\t0.3\t99999999999.125\n");
}
