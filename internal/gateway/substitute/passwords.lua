-- Basic authentication for an htpasswd file with apr1 hashes. Each worker thread has its own copy of
-- the state. passwords.go defines FILE, USER_HEADER, MAX_PASSWORD, MAX_CHECKS and PERIOD above.

local band, bor, bxor, bnot, rol, tobit = bit.band, bit.bor, bit.bxor, bit.bnot, bit.rol, bit.tobit
local lshift, rshift, bswap = bit.lshift, bit.rshift, bit.bswap

-- word and bytes convert between 32-bit numbers and little-endian strings.
local function word(text, at)
  local a, b, c, d = text:byte(at, at + 3)
  return bor(a, lshift(b, 8), lshift(c, 16), lshift(d, 24))
end

local function bytes(n)
  return string.char(band(n, 255), band(rshift(n, 8), 255), band(rshift(n, 16), 255), rshift(n, 24))
end

local function pad(text, length)
  return text .. "\128" .. ("\0"):rep((55 - #text) % 64) .. length
end

local w, sines, shifts = {}, {}, {[0] = 7, 12, 17, 22, 5, 9, 14, 20, 4, 11, 16, 23, 6, 10, 15, 21}
for i = 0, 63 do sines[i] = tobit(math.floor(math.abs(math.sin(i + 1)) * 2 ^ 32)) end

local function md5_step(i, a, b, mixed, index)
  return tobit(b + rol(a + mixed + sines[i] + w[band(index, 15)], shifts[rshift(i, 4) * 4 + band(i, 3)]))
end

local function md5(text)
  text = pad(text, bytes(#text * 8) .. "\0\0\0\0")
  local A, B, C, D = 0x67452301, tobit(0xefcdab89), tobit(0x98badcfe), 0x10325476
  for at = 1, #text, 64 do
    for i = 0, 15 do w[i] = word(text, at + 4 * i) end
    local a, b, c, d = A, B, C, D
    for i = 0, 15 do a, b, c, d = d, md5_step(i, a, b, bxor(d, band(b, bxor(c, d))), i), b, c end
    for i = 16, 31 do a, b, c, d = d, md5_step(i, a, b, bxor(c, band(d, bxor(b, c))), 5 * i + 1), b, c end
    for i = 32, 47 do a, b, c, d = d, md5_step(i, a, b, bxor(b, c, d), 3 * i + 5), b, c end
    for i = 48, 63 do a, b, c, d = d, md5_step(i, a, b, bxor(c, bor(b, bnot(d))), 7 * i), b, c end
    A, B, C, D = tobit(A + a), tobit(B + b), tobit(C + c), tobit(D + d)
  end
  return bytes(A) .. bytes(B) .. bytes(C) .. bytes(D)
end

local function sha1(text)
  text = pad(text, "\0\0\0\0" .. bytes(bswap(#text * 8)))
  local h = {0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476, 0xc3d2e1f0}
  for at = 1, #text, 64 do
    local a, b, c, d, e = unpack(h)
    for i = 0, 79 do
      w[i] = i < 16 and bswap(word(text, at + 4 * i)) or rol(bxor(w[i - 3], w[i - 8], w[i - 14], w[i - 16]), 1)
      local mixed = i < 20 and bxor(d, band(b, bxor(c, d))) + 0x5a827999
        or i < 40 and bxor(b, c, d) + 0x6ed9eba1
        or i < 60 and bor(band(b, c), band(d, bor(b, c))) + 0x8f1bbcdc
        or bxor(b, c, d) + 0xca62c1d6
      a, b, c, d, e = tobit(rol(a, 5) + mixed + e + w[i]), a, rol(b, 30), c, d
    end
    for i, n in ipairs({a, b, c, d, e}) do h[i] = tobit(h[i] + n) end
  end
  for i, n in ipairs(h) do h[i] = bytes(bswap(n)) end
  return table.concat(h)
end

local LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
local BASE64, CRYPT64 = LETTERS .. "0123456789+/", "./0123456789" .. LETTERS

local function apr1(password, salt)
  local text = password .. "$apr1$" .. salt
    .. md5(password .. salt .. password):rep(math.ceil(#password / 16)):sub(1, #password)
  local length = #password
  while length > 0 do
    text, length = text .. (length % 2 == 1 and "\0" or password:sub(1, 1)), rshift(length, 1)
  end
  local sum = md5(text)
  for i = 0, 999 do
    local middle = (i % 3 > 0 and salt or "") .. (i % 7 > 0 and password or "")
    sum = md5(i % 2 == 1 and password .. middle .. sum or sum .. middle .. password)
  end
  local hash = "$apr1$" .. salt .. "$"
  for _, group in ipairs({{1, 7, 13}, {2, 8, 14}, {3, 9, 15}, {4, 10, 16}, {5, 11, 6}, {12}}) do
    local n = 0
    for _, at in ipairs(group) do n = n * 256 + sum:byte(at) end
    for _ = 0, #group do hash, n = hash .. CRYPT64:sub(n % 64 + 1, n % 64 + 1), rshift(n, 6) end
  end
  return hash
end

local function decode_base64(text)
  local out, n, bits = {}, 0, 0
  for i = 1, #text do
    n, bits = bor(lshift(n, 6), BASE64:find(text:sub(i, i), 1, true) - 1), bits + 6
    if bits >= 8 then
      bits = bits - 8
      out[#out + 1] = band(rshift(n, bits), 255)
    end
  end
  return string.char(unpack(out))
end

-- verified has the correct password for a stored hash, so it cannot outgrow the file.
local hashes, verified = {}, {}
for user, hash in FILE:gmatch("([^:]+):([^\n]+)\n") do hashes[user] = hash end

-- spent counts the failed checks of the current period, and wasted does so by client address. A check
-- that succeeds is free, because the cache keeps it from being repeated.
local period, spent, wasted

-- check_apr1 and authenticate return an HTTP status.
local function check_apr1(password, hash, client)
  local now = math.floor(os.time() / PERIOD)
  if now ~= period then period, spent, wasted = now, 0, {} end
  if spent >= MAX_CHECKS or (wasted[client] or 0) >= MAX_CHECKS / 2 then return "429" end
  if apr1(password, hash:sub(7, -24)) == hash then return "200" end
  local cost = math.max(1, math.ceil(#password / 32))
  spent = spent + cost
  wasted[client] = (wasted[client] or 0) + cost
  return "401"
end

local function authenticate(handle)
  local header = handle:headers():get("authorization") or ""
  local encoded = #header <= 8 * MAX_PASSWORD and header:match("^[Bb][Aa][Ss][Ii][Cc] +([%w+/]+)=?=?$")
  local user, password = decode_base64(encoded or ""):match("^([^:]*):(.*)$")
  local hash = hashes[user]
  if not hash or #password > MAX_PASSWORD then return "401" end
  if verified[hash] ~= password then
    local status
    if hash:sub(1, 5) == "{SHA}" then
      status = "{SHA}" .. handle:base64Escape(sha1(password)) == hash and "200" or "401"
    else
      status = check_apr1(password, hash, (handle:streamInfo():downstreamRemoteAddress():gsub(":%d+$", "")))
    end
    if status ~= "200" then return status end
    verified[hash] = password
  end
  if USER_HEADER ~= "" then handle:headers():replace(USER_HEADER, user) end
  return "200"
end

function envoy_on_request(handle)
  -- Envoy would forward the request after an uncaught error.
  local ok, status = pcall(authenticate, handle)
  if not ok then
    pcall(handle.logErr, handle, status)
    handle:respond({[":status"] = "500"}, "The password could not be checked.")
  elseif status == "429" then
    local wait = tostring(PERIOD - os.time() % PERIOD)
    handle:respond({[":status"] = "429", ["retry-after"] = wait}, "Too many password checks.")
  elseif status ~= "200" then
    -- The listener replaces the realm with that of the route.
    handle:respond({[":status"] = "401", ["www-authenticate"] = 'Basic realm="Restricted"'}, "User authentication failed.")
  end
end
