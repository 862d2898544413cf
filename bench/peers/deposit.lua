-- For wrk with one thread: deposits of one cent to URL/aN/Deposit.
-- Arguments: accounts, and none or a hexadecimal prefix for idempotency keys, which also seeds the choice of
-- accounts. TROUPE_TOKEN is sent if it is set. With DEPOSIT_BATCH=N, each request has N deposits and goes to
-- /v1/batch, and the results count deposits.
local body = '{"amount":1,"ref":"' .. string.rep("r", 124) .. '"}'
local headers = {["Content-Type"] = "application/json"}
local token = os.getenv("TROUPE_TOKEN") or ""
headers["Authorization"] = token ~= "" and "Bearer " .. token or nil
local batch = tonumber(os.getenv("DEPOSIT_BATCH") or "")
local accounts, prefix, sender
local count = 0
local parts = {}
failed = 0 -- batches with a command that failed; global, so that done() can read it

function setup(thread)
  sender = thread
end

function init(args)
  accounts, prefix = tonumber(args[1]), args[2]
  math.randomseed(tonumber(prefix or "0", 16))
  for i = 1, batch and accounts or 0 do
    parts[i] = '{"type":"account","id":"a' .. i - 1 .. '","command":"Deposit","payload":' .. body .. '}'
  end
end

local function batch_body()
  local chosen = {}
  for i = 1, batch do
    chosen[i] = parts[math.random(accounts)]
  end
  return '{"parts":[' .. table.concat(chosen, ",") .. ']}'
end

-- wrk keeps the bodies of responses only if this function exists.
if batch then
  function response(_, _, text)
    failed = failed + (text:find('],"failed":0}', -13, true) and 0 or 1)
  end
end

function request()
  count = count + 1
  headers["Idempotency-Key"] = prefix and prefix .. "-" .. count
  if batch then
    return wrk.format("POST", "/v1/batch", headers, batch_body())
  end
  return wrk.format("POST", wrk.path .. "/a" .. math.random(0, accounts - 1) .. "/Deposit", headers, body)
end

function done(summary, latency)
  local e, commands = summary.errors, summary.requests * (batch or 1)
  print(string.format('{"value":%f,"count":%d,"errors":%d,"p50_us":%d,"p99_us":%d}',
    commands / summary.duration * 1e6, commands,
    e.connect + e.read + e.write + e.status + e.timeout + sender:get("failed"),
    latency:percentile(50), latency:percentile(99)))
end
