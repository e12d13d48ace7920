package lockview

import (
	"testing"

	"github.com/quorumlock/redlock/internal/nodeerror"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
)

type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}

func TestFailuresTellRepliesFromSilence(t *testing.T) {
	loading := serverError("LOADING Redis is loading the dataset in memory")
	for want, failures := range map[string]Failures{
		"1 node did not respond":                                 {nodeerror.ErrTimeout},
		"2 nodes replied with LOADING":                           {loading, loading},
		"2 nodes replied with an error":                          {loading, serverError("NOAUTH Authentication required.")},
		"3 nodes replied with an error":                          {serverError("ERR x"), nodeerror.ErrReplica, nodeerror.ErrConfig},
		"1 node did not respond and 1 node replied with LOADING": {loading, nodeerror.ErrTimeout},
	} {
		require.Equal(t, "description", failures.Describe(), want)
	}
}

// The wording of NOPERM differs between server versions. The library's explanation mentions keys in every case.
func TestPrefixIsSuggestedOnlyForADeniedKey(t *testing.T) {
	for reply, want := range map[serverError]string{
		"NOPERM this user has no permissions to access one of the keys used as arguments":     deniedKeyAdvice,
		"NOPERM No permissions to access a key":                                               deniedKeyAdvice,
		"NOPERM User locks has no permissions to access the 'a' key":                          deniedKeyAdvice,
		"NOPERM this user has no permissions to access one of the channels used as arguments": "",
		"NOPERM User keys has no permissions to run the 'evalsha' command":                    "",
	} {
		explained, _ := nodeerror.Explain(reply)
		require.Equal(t, string(reply), Failures{explained}.advice(), want)
	}
}
