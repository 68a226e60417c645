-- Converts the checks of ext_authz to the protocol of nginx, Caddy and Traefik.

local function describes_request(name)
  name = name:gsub("%p", "-") -- a CGI or PHP server may read any punctuation as a hyphen
  return name:find("^x%-forwarded%-") or name:find("^x%-original%-") or name:find("^x%-envoy%-")
    or name == "forwarded" or name == "x-real-ip"
end

local function escape(text)
  return (text:gsub("[^%w._~-]", function(c) return string.format("%%%02X", c:byte()) end))
end

local function starts_with(text, prefix)
  return text:sub(1, #prefix) == prefix
end

-- Returns the reason to deny the request, if there is one.
local function convert_request(handle)
  local headers = handle:headers()
  local function setting(name) return headers:get("x-envoy-ecp-" .. name) end
  local metadata = handle:streamInfo():dynamicMetadata()
  if metadata:get("ecp.auth") and not setting("path") then return end -- a retry is already converted
  -- Routing ignores the case of the host, but the server's rules may not.
  local method, host, uri = headers:get(":method"), headers:get(":authority"):lower(), headers:get(":path")
  if host == setting("host"):lower() and uri == setting("path") and headers:get("x-original-url") then
    return "The authentication URL requires authentication itself. Point it directly to the server.\n"
  end
  -- Routing ignores the port, so "a.test:@b.test" would get the rules of b.test.
  assert(host:find("^[%w._-]+$") or host:find("^[%w._-]+:%d*$") or host:find("^%[[%x:.]+%]:?%d*$"))
  local scheme = headers:get("x-forwarded-proto") == "https" and "https" or "http"
  local url, client = scheme .. "://" .. host .. uri, assert(setting("client"))
  local location = (setting("sign-in") or "") .. (setting("return") or "")
  -- A protected sign-in page keeps its 401, which is logged, instead of redirecting to itself.
  if setting("return") then
    location = (starts_with(url, location) or starts_with(uri, location)) and "" or location .. escape(url)
  elseif url == location or uri == location then
    location = ""
  end
  local state = {location = location, copy = setting("copy") or ""}
  local set = {
    [":method"] = "GET", [":authority"] = assert(setting("host")), [":path"] = assert(setting("path")),
    ["x-forwarded-method"] = method, ["x-forwarded-proto"] = scheme, ["x-forwarded-host"] = host,
    ["x-forwarded-uri"] = uri, ["x-forwarded-for"] = client, ["x-real-ip"] = client,
    ["x-original-method"] = method, ["x-original-url"] = url,
    ["x-forwarded-client-cert"] = headers:get("x-forwarded-client-cert"), -- only Envoy can set it
  }
  local remove = {"content-length", "transfer-encoding", "expect"}
  for name in pairs(headers) do
    if describes_request(name) then table.insert(remove, name) end
  end
  for _, name in ipairs(remove) do headers:remove(name) end
  for name, value in pairs(set) do headers:replace(name, value) end
  for key, value in pairs(state) do metadata:set("ecp.auth", key, value) end
end

-- Of each header for the backend, ext_authz would copy only the last line. If there is none, it would
-- leave the client's Authorization or Cookie, which could not be removed before the check.
local function prepare_copies(headers, names)
  for name in names:gmatch("[^,]+") do
    local values = {}
    for i = 1, headers:getNumValues(name) do values[i] = headers:getAtIndex(name, i - 1) end
    if #values > 1 and name ~= "set-cookie" then
      headers:replace(name, table.concat(values, name == "cookie" and "; " or ","))
    elseif #values == 0 and (name == "authorization" or name == "cookie") then
      headers:add("x-envoy-auth-headers-to-remove", name)
    end
  end
end

function envoy_on_request(handle)
  local ok, denial = pcall(convert_request, handle)
  if not ok then
    handle:respond({[":status"] = "400"}, "")
  elseif denial then
    handle:respond({[":status"] = "403"}, denial)
  end
end

function envoy_on_response(handle)
  local headers = handle:headers()
  local status = headers:get(":status")
  local admits = status:find("^2")
  -- Envoy continues after a script error, so only the last step may admit.
  if admits then headers:replace(":status", "500") end
  local converted = handle:streamInfo():dynamicMetadata():get("ecp.auth")
  if not converted then return end
  if status == "401" and converted.location ~= "" then
    headers:replace("location", converted.location)
    headers:replace(":status", "302")
  elseif admits then
    prepare_copies(headers, converted.copy)
    headers:replace(":status", "200")
  end
end
