package upstream

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

func TestReactionToReply(t *testing.T) {
	acquire := protocol.Request{Op: protocol.OpAcquire, TTL: time.Second}
	longAcquire := protocol.Request{Op: protocol.OpAcquire, TTL: 2 * fleetMaxTTL}
	extendTwo := protocol.Request{Op: protocol.OpExtendMany, All: make([]protocol.Entry, 2)}
	watch := protocol.Watch{}.Request()
	granted := int64(1)
	noEpoch := []any{"new"}
	noReplicas := errorReply("NOREPLICAS Not enough good replicas to write")
	tests := []struct {
		name           string
		sentinel       bool
		req            protocol.Request
		answer         any
		wantReconnects []Reconnect
		wantSubmitted  []protocol.Op
	}{
		{name: "grant", req: acquire, answer: granted},
		{name: "grant above MaxTTL", req: longAcquire, answer: granted, wantSubmitted: []protocol.Op{protocol.OpWatch}},
		{name: "busy server", req: acquire, answer: errBusy},
		{name: "expired credentials", req: acquire, answer: errWrongPassword, wantReconnects: []Reconnect{NewSocket}},
		{name: "demoted master", req: acquire, answer: []any{"replica"}, wantReconnects: []Reconnect{NewSocket}},
		{name: "data loss", req: acquire, answer: noEpoch, wantReconnects: []Reconnect{NewHandshake}},
		{name: "data loss in one entry", req: extendTwo, answer: []any{granted, noEpoch}, wantReconnects: []Reconnect{NewHandshake}},
		{
			name: "data loss at a check", req: watch, answer: noEpoch,
			wantReconnects: []Reconnect{NewHandshake}, wantSubmitted: []protocol.Op{protocol.OpWatch},
		},
		{name: "eviction", req: acquire, answer: []any{"evicted"}},
		{name: "eviction at a check", req: watch, answer: []any{"evicted"}, wantSubmitted: []protocol.Op{protocol.OpAdmit}},
		{name: "NOREPLICAS", req: acquire, answer: noReplicas},
		{name: "NOREPLICAS with Sentinel", sentinel: true, req: acquire, answer: noReplicas, wantReconnects: []Reconnect{NewSocket}},
		{
			name: "missing replica with Sentinel", sentinel: true, req: acquire, answer: []any{"missing"},
			wantReconnects: []Reconnect{NewSocket}, wantSubmitted: []protocol.Op{protocol.OpWatch},
		},
	}
	for _, tt := range tests {
		runInBubble(t, tt.name, func(t *testing.T) {
			cfg := config{options: nodeapi.Options{Rules: guarded}, target: driver.Target{Failover: tt.sentinel}}
			f := newFixture(t, cfg, newMaster("a"))
			f.mustConnect()

			f.deliverReplyTo(tt.req, tt.answer)

			f.requireReconnects(tt.wantReconnects...)
			f.requireSubmitted(tt.wantSubmitted...)
		})
	}
}
