/**
 * The Lua code that runs once, before any script. It gives scripts Redis' API, and makes up for the 32-bit integers of
 * WebAssembly. Commands leave Lua as words, and all replies enter and leave it as RESP.
 */
import { REDIS_VERSION } from "../commands/info.js";
import { WIDE_STRUCT } from "./wide-struct.js";

/** C's `long` has 32 bits here and 64 in Redis, so `%d` would cut a time in milliseconds without an error. */
const WIDE_INTEGERS = `
local format, narrow_tonumber = string.format, tonumber
local BASES = { d = 10, i = 10, u = 10, o = 8, x = 16, X = 16 }

local function format_integer(number, flags, width, precision, letter)
  local base, digits, sign = BASES[letter], '', ''
  if not (math.abs(number) < 2^64) then number = -2^63 end
  number = math.modf(number)
  if letter == 'd' or letter == 'i' then
    if math.abs(number) >= 2^63 then number = -2^63 end
    sign = number < 0 and '-' or flags:match('+') or flags:match(' ') or ''
    number = math.abs(number)
  elseif flags:find('#') and base ~= 10 then
    sign = base == 8 and '0' or '0' .. letter
  end
  local high, low = math.floor(number / 2^32) % 2^32, number % 2^32
  repeat
    low = high % base * 2^32 + low
    digits = format(letter == 'X' and '%X' or '%x', low % base) .. digits
    high, low = math.floor(high / base), math.floor(low / base)
  until high == 0 and low == 0
  local has_zeros = flags:find('0') and not flags:find('%-')
  local least = narrow_tonumber(precision) or has_zeros and (narrow_tonumber(width) or 0) - #sign or 0
  return sign .. ('0'):rep(least - #digits) .. digits
end

function string.format(template, ...)
  local values, index = { ... }, 0
  template = string.gsub(template, '%%([-+ #0]*)(%d?%d?)%.?(%d?%d?)(.)', function(flags, width, precision, letter)
    if letter == '%' then return end
    index = index + 1
    local number = BASES[letter] and narrow_tonumber(values[index] or '')
    if not number or (number >= 0 and number < 2^31) then return end
    values[index] = format_integer(number, flags, width, precision, letter)
    return '%' .. (flags:match('%-') or '') .. width .. 's'
  end)
  return format(template, unpack(values, 1, select('#', ...)))
end

function tonumber(text, base)
  local number = narrow_tonumber(text, base)
  if not base or base == 10 or number ~= 2^32 - 1 then return number end
  number = 0
  for digit in string.gmatch(text, '%w') do number = number * base + (narrow_tonumber(digit, base) or 0) end
  return number
end
`;

/** Redis' rules for converting replies to Lua values and back. */
const CONVERSIONS = String.raw`
local script_protocol, client_protocol = 2, 2
local DEPTH_MAX = 1000

-- Returns the value of the reply that begins at this position, and the position behind it.
local function decode(resp, at)
  local sign, line, after = resp:match('^(.)([^\r]*)\r\n()', at)
  local number = narrow_tonumber(line)
  if sign == '+' then return { ok = line }, after end
  if sign == '-' then return { err = line }, after end
  if sign == ':' then return number, after end
  if sign == ',' then return { double = number }, after end
  if sign == '_' then return nil, after end
  if number < 0 then return false, after end
  if sign == '$' then return resp:sub(after, after + number - 1), after + number + 2 end
  local items, item = {}
  for index = 1, number do
    item, after = decode(resp, after)
    if sign == '%' then items[item], after = decode(resp, after)
    elseif sign == '~' then items[item] = true
    else items[index] = item end
  end
  return sign == '%' and { map = items } or sign == '~' and { set = items } or items, after
end

-- Lua's own conversion keeps 14 digits, which is too few for a time in microseconds.
local function exact_text(number)
  if number % 1 == 0 and math.abs(number) <= 2^63 then return number == 0 and '0' or format('%.0f', number) end
  for digits = 15, 17 do
    local text = format('%.' .. digits .. 'g', number)
    if digits == 17 or narrow_tonumber(text) == number then return text end
  end
end

local function line(sign, text) return sign .. string.gsub(text, '[\r\n]', ' ') .. '\r\n' end
local function bulk(sign, text) return sign .. #text .. '\r\n' .. text .. '\r\n' end

local function field(value, name, kind)
  local found = rawget(value, name)
  return type(found) == kind and found
end

local function encode(value, depth)
  local kind, is_resp3 = type(value), client_protocol == 3
  if depth > DEPTH_MAX then error('reached lua stack limit', 0) end
  if kind == 'string' then return bulk('$', value) end
  if kind == 'number' then return line(':', exact_text(math.abs(value) < 2^63 and math.modf(value) or -2^63)) end
  if kind == 'boolean' and script_protocol == 3 then
    return is_resp3 and line('#', value and 't' or 'f') or line(':', value and 1 or 0)
  end
  if value == true then return line(':', 1) end
  if kind ~= 'table' then return is_resp3 and line('_', '') or line('$', -1) end

  local function scalar(sign, text) return is_resp3 and line(sign, text) or bulk('$', text) end
  if field(value, 'err', 'string') then return line('-', value.err) end
  if field(value, 'ok', 'string') then return line('+', value.ok) end
  if field(value, 'double', 'number') then return scalar(',', exact_text(value.double)) end
  if field(value, 'big_number', 'string') then return scalar('(', (value.big_number:gsub('[\r\n]', ' '))) end
  local verbatim = field(value, 'verbatim_string', 'table')
  if verbatim and field(verbatim, 'format', 'string') and field(verbatim, 'string', 'string') then
    return is_resp3 and bulk('=', format('%-3.3s:', verbatim.format) .. verbatim.string) or bulk('$', verbatim.string)
  end

  local map, set, items = field(value, 'map', 'table'), field(value, 'set', 'table'), {}
  local function add(item) items[#items + 1] = encode(item, depth + 1) end
  if map then for key, item in pairs(map) do add(key) add(item) end
  elseif set then for member in pairs(set) do add(member) end
  else for _, item in ipairs(value) do add(item) end end
  local head = is_resp3 and (map and line('%', #items / 2) or set and line('~', #items)) or line('*', #items)
  return head .. table.concat(items)
end
`;

const API = `
local send = redis.call

function redis.pcall(...)
  local words = { ... }
  for index = 1, select('#', ...) do
    local kind = type(words[index])
    if kind == 'number' then words[index] = exact_text(words[index])
    elseif kind ~= 'string' then return { err = 'ERR Lua redis lib command arguments must be strings or integers' } end
  end
  return (decode(send(script_protocol, unpack(words)), 1))
end

-- pcall gives a script the error of a command as a string. This tells it from errors that have no code yet.
local command_error

function redis.call(...)
  local reply = redis.pcall(...)
  if type(reply) ~= 'table' or not reply.err then return reply end
  command_error = reply.err
  error(command_error, 0)
end

function redis.setresp(version)
  if version ~= 2 and version ~= 3 then error('RESP version must be 2 or 3.', 2) end
  script_protocol = version
end

-- Bottleneck recovers from these errors only if they come without a code, as before Redis 7. It meets the first
-- whenever a client has been slow for a second, as while a node fails.
local BARE_ERRORS = { UNKNOWN_CLIENT = true, SETTINGS_KEY_NOT_FOUND = true }

function redis.error_reply(text)
  if type(text) ~= 'string' then return { err = 'ERR wrong number or type of arguments' } end
  text = text:gsub('^%-', '')
  return { err = (text:find(' ') or BARE_ERRORS[text]) and text or 'ERR ' .. text }
end

redis.REDIS_VERSION = '${REDIS_VERSION}'
redis.REDIS_VERSION_NUM = ${REDIS_VERSION.split(".").reduce((number, part) => 256 * number + Number(part), 0)}

-- Every write reaches all replicas, whatever a script chooses: any of them may serve the next read.
redis.REPL_NONE, redis.REPL_AOF, redis.REPL_SLAVE, redis.REPL_REPLICA, redis.REPL_ALL = 0, 1, 2, 2, 3
function redis.replicate_commands() return true end
function redis.set_repl(flags)
  if not tostring(flags):find('^[0-3]$') then
    error('Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.', 2)
  end
end

-- These two do nothing in Redis either, unless its debugger runs.
function redis.breakpoint() return false end
function redis.debug() end

getmetatable(_G).__index = function(_, name)
  error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
end
`;

const ENTRY = String.raw`
-- Returns the script's innermost line. There is no debug library, but error() names the line of any caller.
local function running_line()
  for level = 1, 20 do
    local number = select(2, pcall(error, '', level)):match('^user_script:(%d+)')
    if number then return number end
  end
end

function redis.murmur_run()
  local function take() return table.remove(ARGV) end
  local seed, protocol, mode, sha, source = take(), take(), take(), take(), take()
  client_protocol = narrow_tonumber(protocol)
  math.randomseed(seed)
  local script, problem = loadstring(source, '@user_script')
  if not script then return line('-', 'ERR Error compiling script (new function): ' .. problem) end
  if mode == 'compile' then return bulk('$', sha) end

  local function describe(thrown)
    if type(thrown) == 'table' then thrown = field(thrown, 'err', 'string') or 'ERR unknown error'
    elseif thrown == nil or thrown ~= command_error then thrown = 'ERR ' .. tostring(thrown) end
    -- A tail call, as in "return redis.call(...)", leaves no line behind.
    local number = running_line() or not source:find('\n') and 1
    return thrown .. ' script: ' .. sha .. (number and ', on @user_script:' .. number or '') .. '.'
  end
  local is_ok, result = xpcall(function() return encode((script()), 0) end, describe)
  return is_ok and result or line('-', result)
end
`;

export const PRELUDE: string = WIDE_INTEGERS + WIDE_STRUCT + CONVERSIONS + API + ENTRY;

/** The tables that the prelude changes, as Lua expressions. */
export const CHANGED_TABLES: readonly string[] = ["_G", "getmetatable(_G)", "redis", "string", "struct"];
