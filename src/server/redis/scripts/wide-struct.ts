/**
 * The part of the prelude that gives `struct` the integers of a 64-bit Redis. The interpreter's own library has a `long`
 * of 4 bytes, so it is left with floats and strings, one at a time.
 */
export const WIDE_STRUCT: string = String.raw`
do
  local pack_one, unpack_one = struct.pack, struct.unpack
  local SIZES = { b = 1, B = 1, h = 2, H = 2, i = 4, I = 4, l = 8, L = 8, T = 8, f = 4, d = 8, x = 1, c = 1, s = 0 }
  local INTEGERS, SIGNED = '[bBhHiIlLT]', '[bhil]'

  -- An item's option is a layout of that item alone, with its byte order.
  local function items_of(layout)
    local items, order, alignment = {}, '<', 1
    for letter, digits in string.gmatch(layout, '(.)(%d*)') do
      local count = tonumber(digits)
      if count and not letter:find('[iIc!]') then letter = digits:sub(1, 1) end
      if letter == '<' or letter == '>' then order = letter
      elseif letter == '!' then
        alignment = count or 8
        if math.frexp(alignment) ~= 0.5 then error('alignment ' .. alignment .. ' is not a power of 2', 3) end
      elseif SIZES[letter] then
        local size = count or SIZES[letter]
        if size > 32 and letter ~= 'c' then error('integral size ' .. size .. ' is larger than limit of 32', 3) end
        items[#items + 1] = {
          letter = letter, size = size, option = order .. letter .. digits, is_big_endian = order == '>',
          alignment = (letter == 'c' or size == 0) and 1 or math.min(size, alignment),
        }
      elseif letter ~= ' ' then error("invalid format option '" .. letter .. "'", 3) end
    end
    return items
  end

  local function padding(item, offset)
    local mask = item.alignment - 1
    return bit.band(item.alignment - bit.band(offset, mask), mask)
  end

  local function pack_integer(item, number)
    number = math.modf(number)
    if number >= 2^64 then number = 0 elseif not (number >= -2^63) then number = -2^63 end
    local bytes = ''
    for index = 1, item.size do
      bytes = bytes .. string.char(index > 8 and 0 or number % 256)
      number = math.floor(number / 256)
    end
    return item.is_big_endian and bytes:reverse() or bytes
  end

  local function unpack_integer(item, bytes)
    bytes = (item.is_big_endian and bytes:reverse() or bytes):sub(1, 8)
    -- Each half is exact, so a number beyond 2^53 is rounded only once.
    local low, high = 0, 0
    for index = 1, #bytes do
      local byte = bytes:byte(index)
      if index == #bytes and byte > 127 and item.letter:find(SIGNED) then byte = byte - 256 end
      local part = byte * 256^(index - 1)
      if index > 4 then high = high + part else low = low + part end
    end
    return high + low
  end

  function struct.pack(layout, ...)
    local values, taken, parts, offset = { ... }, 0, {}, 0
    for index, item in ipairs(items_of(layout)) do
      if item.letter ~= 'x' then taken = taken + 1 end
      local value, is_integer = values[taken], item.letter:find(INTEGERS)
      if is_integer and not tonumber(value) then
        error('bad argument #' .. taken + 1 .. " to 'pack' (number expected, got " .. type(value) .. ')', 2)
      end
      local bytes = is_integer and pack_integer(item, value) or pack_one(item.option, value)
      parts[index] = ('\0'):rep(padding(item, offset)) .. bytes
      offset = offset + #parts[index]
    end
    return table.concat(parts)
  end

  function struct.unpack(layout, data, from)
    local values, at = {}, math.modf(from or 1)
    if at < 1 then error("bad argument #3 to 'unpack' (offset must be 1 or greater)", 2) end
    for _, item in ipairs(items_of(layout)) do
      local letter, size = item.letter, item.size
      if letter == 'c' and size == 0 then
        size = math.modf(tonumber((table.remove(values))) or error("format 'c0' needs a previous size", 2))
      end
      at = at + padding(item, at - 1)
      local after, value = at + size
      if not (size >= 0 and after <= string.len(data) + 1) then
        error("bad argument #2 to 'unpack' (data string too short)", 2)
      end
      if letter == 'c' then value = string.sub(data, at, after - 1)
      elseif letter:find(INTEGERS) then value = unpack_integer(item, string.sub(data, at, after - 1))
      elseif letter ~= 'x' then value, after = unpack_one(item.option, data, at) end
      values[#values + 1], at = value, after
    end
    values[#values + 1] = at
    return unpack(values)
  end

  function struct.size(layout)
    local size = 0
    for _, item in ipairs(items_of(layout)) do
      if item.size == 0 and item.letter:find('[cs]') then
        error("bad argument #1 to 'size' (option '" .. item.option:sub(2) .. "' has no fixed size)", 2)
      end
      size = size + padding(item, size) + item.size
    end
    return size
  end
end
`;
