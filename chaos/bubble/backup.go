package bubble

import (
	"context"
	"slices"

	"github.com/quorumlock/redlock/chaos/fault"
)

// Embedded nodes write no files, so scripts copy their data: strings and sorted sets, which
// is all that the library keeps. For each key: its name, type, end in ms or 0, and value.
const (
	saveLua = `local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local all = {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  local kind, left = redis.call('TYPE', key).ok, redis.call('PTTL', key)
  local value = kind == 'string' and {redis.call('GET', key)} or redis.call('ZRANGE', key, 0, -1, 'WITHSCORES')
  all[#all + 1] = cjson.encode({key, kind, string.format('%.0f', left < 0 and 0 or now + left), value})
end
return all`
	restoreLua = `for _, text in ipairs(ARGV) do
  local key, kind, ends, value = unpack(cjson.decode(text))
  if kind == 'string' then
    redis.call('SET', key, value[1])
  end
  for i = 2, #value, 2 do
    redis.call('ZADD', key, value[i], value[i - 1])
  end
  if ends ~= '0' then
    redis.call('PEXPIREAT', key, ends)
  end
end
return 1`
)

// save copies the data of node i, if the plan has a use for them.
func (w *world) save(ctx context.Context, i int) error {
	n := w.nodes.Fleet.Node(i)
	if !n.Running() || !slices.ContainsFunc(w.plan.Faults, func(f fault.Fault) bool { return f.Kind == fault.Restore }) {
		return nil
	}
	data, err := n.Client().Eval(ctx, saveLua, nil).Slice()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backups[i] = data
	return err
}

// restore starts node i with what was saved last. No client sees it empty: that takes no
// time, and their way to it does.
func (w *world) restore(ctx context.Context, i int) error {
	n := w.nodes.Fleet.Node(i)
	if err := n.RestartEmpty(); err != nil {
		return err
	}
	w.mu.Lock()
	data := w.backups[i]
	w.mu.Unlock()
	return n.Client().Eval(ctx, restoreLua, nil, data...).Err()
}
