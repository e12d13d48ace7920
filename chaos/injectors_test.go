package chaos

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/chaos/fault"
)

func TestEveryKindHasAnInjector(t *testing.T) {
	var supported []fault.Kind
	for tier := range players {
		supported = append(supported, Kinds(tier)...)
	}
	for _, kind := range fault.Kinds() {
		if !slices.Contains(supported, kind) {
			t.Errorf("no tier can inject %s: add a row to a target's table, such as chaos/sim/injectors.go or chaos/procs/injectors.go", kind)
		}
	}
	for _, kind := range supported {
		if !fault.Known(kind) {
			t.Errorf("%s has an injector but no traits: add a row to traits in chaos/fault/fault.go", kind)
		}
	}
}

func TestFaultsWithoutAnInjectorAreRefused(t *testing.T) {
	const plan = "tier sentinel\nnodes 1\nclients 1\nnames 1\nttl 1s\nduration 5s\nfault 1s +1s "
	for want, cfg := range map[string]Config{
		"does not support evict":                       {Tier: Sim, Faults: []fault.Kind{fault.Evict}},
		"does not support pause":                       {Tier: Sentinel, Plan: plan + "node 1 pause"},
		"does not support replica-away at a failpoint": {Tier: Sentinel, Plan: plan + "node ? replica-away on acquire after 1"},
	} {
		if err := cfg.Possible(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want one with %q", err, want)
		}
	}
}
