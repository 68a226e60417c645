-- Converts the checks of ext_authz to the protocol of nginx, Caddy and Traefik.

local function describes_request(name)
  name = name:gsub("_", "-")
  return name:find("^x%-forwarded%-") or name:find("^x%-original%-") or name:find("^x%-envoy%-")
    or name == "forwarded" or name == "x-real-ip"
end

local function escape(text)
  return (text:gsub("[^%w._~-]", function(c) return string.format("%%%02X", c:byte()) end))
end

local function convert_request(handle)
  local headers = handle:headers()
  local function setting(name) return headers:get("x-envoy-ecp-" .. name) end
  local method, host, uri = headers:get(":method"), headers:get(":authority"), headers:get(":path")
  -- Routing ignores the port, so "a.test:@b.test" would get the rules of b.test.
  assert(host:find("^[%w._-]+$") or host:find("^[%w._-]+:%d*$") or host:find("^%[[%x:.]+%]:?%d*$"))
  local scheme = headers:get("x-forwarded-proto") == "https" and "https" or "http"
  local url, client = scheme .. "://" .. host .. uri, assert(setting("client"))
  local location = (setting("sign-in") or "") .. (setting("return") and setting("return") .. escape(url) or "")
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
  handle:streamInfo():dynamicMetadata():set("ecp.auth", "location", location)
end

function envoy_on_request(handle)
  if not pcall(convert_request, handle) then
    handle:respond({[":status"] = "400"}, "")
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
    headers:replace(":status", "200")
  end
end
