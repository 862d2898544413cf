-- For wrk with one thread: deposits of one cent to URL/aN/Deposit.
-- Arguments: accounts, and none or a hexadecimal prefix for idempotency keys, which also seeds the choice of
-- accounts. TROUPE_TOKEN is sent if it is set.
local body = '{"amount":1,"ref":"' .. string.rep("r", 124) .. '"}'
local headers = {["Content-Type"] = "application/json"}
local token = os.getenv("TROUPE_TOKEN") or ""
headers["Authorization"] = token ~= "" and "Bearer " .. token or nil
local accounts, prefix
local count = 0

function init(args)
  accounts, prefix = tonumber(args[1]), args[2]
  math.randomseed(tonumber(prefix or "0", 16))
end

function request()
  count = count + 1
  headers["Idempotency-Key"] = prefix and prefix .. "-" .. count
  return wrk.format("POST", wrk.path .. "/a" .. math.random(0, accounts - 1) .. "/Deposit", headers, body)
end

function done(summary, latency)
  local e = summary.errors
  print(string.format('{"value":%f,"count":%d,"errors":%d,"p50_us":%d,"p99_us":%d}',
    summary.requests / summary.duration * 1e6, summary.requests, e.connect + e.read + e.write + e.status + e.timeout,
    latency:percentile(50), latency:percentile(99)))
end
