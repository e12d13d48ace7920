package upstream

import (
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/test/require"
)

const errNoScript errorReply = "NOSCRIPT No matching script. Please use EVAL."

func TestFirstHandshakeSendsSourceOnlyIfScriptIsMissing(t *testing.T) {
	tests := []struct {
		name         string
		redis        *fakeRedis
		wantCommands []string
		wantErr      error
	}{
		{"cached", newMaster("a"), []string{"evalsha"}, nil},
		{"missing", newMaster("a").withoutScripts(), []string{"evalsha", "eval"}, nil},
		{"other error", newMaster("a").withReply("admit", errBusy), []string{"evalsha"}, errBusy},
		{"NOSCRIPT twice", newMaster("a").withReply("admit", errNoScript), []string{"evalsha", "eval"}, errNoScript},
	}
	for _, tt := range tests {
		runInBubble(t, tt.name, func(t *testing.T) {
			f := newFixture(t, config{options: nodeapi.Options{Rules: guarded}}, tt.redis)
			require.ErrorIs(t, f.connect(), tt.wantErr)
			requireSliceEqual(t, "commands", f.client.admitCommands, tt.wantCommands)
		})
	}
}

func TestHandshakeAfterRestartSendsSourceImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{options: nodeapi.Options{Rules: guarded}}, newMaster("a"))
		f.mustConnect().Close(false /* reusable */)
		f.client.admitCommands = nil

		f.client.routeTo(newMaster("b").withoutScripts())
		f.mustConnect()
		requireSliceEqual(t, "commands", f.client.admitCommands, []string{"eval"})
	})
}

// The caller restarts its timeout at each reply, so that a distant node has time for the additional round trip.
func TestHandshakeReportsNoScriptAsReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		countReplies := func(redis *fakeRedis) int {
			f := newFixture(t, config{options: nodeapi.Options{Rules: guarded}}, redis)
			replies := 0
			_, err := f.server.Connect(t.Context(), func() { replies++ })
			require.NoError(t, err)
			return replies
		}
		require.Equal(t, "replies", countReplies(newMaster("a").withoutScripts()), countReplies(newMaster("a"))+1)
	})
}
