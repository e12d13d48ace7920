package address

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestClientsIgnoreRetryAndTimeoutOptionsInTheURL(t *testing.T) {
	const timeout = time.Second
	const tuning = "?max_retries=5&read_timeout=1m&write_timeout=1m&protocol=3&pool_size=50"
	for text, wantAddr := range map[string]string{
		"redis://h:1": "h:1", "redis+sentinel://h:1/m": userclient.FailoverAddr, "redis+cluster://h:1": "h:1/slot-5397",
	} {
		a := Fleets([]*Address{mustParse(t, text+tuning)})[0][0]
		forLocker := a.NewLockerClient(timeout)
		require.Equal(t, text+" is a hash slot", forLocker.HashSlot != nil, a.Topology == Cluster)
		for _, client := range []*redis.Client{a.NewClient(timeout), forLocker.Client} {
			o := client.Options()
			require.Equal(t, text+": address", o.Addr, wantAddr)
			require.Equal(t, text+": retries and dial attempts", [2]int{o.MaxRetries, o.DialerRetries}, [2]int{0, 1})
			require.Equal(t, text+": timeouts", [2]time.Duration{o.ReadTimeout, o.WriteTimeout}, [2]time.Duration{timeout, timeout})
			require.Equal(t, text+": context deadlines are enabled", o.ContextTimeoutEnabled, true)
			require.Equal(t, text+": protocol", o.Protocol, 2)
			require.Equal(t, text+": pool", o.PoolSize, poolSize)
			require.Equal(t, text+": notifications", o.MaintNotificationsConfig.Mode, maintnotifications.ModeDisabled)
			require.Equal(t, text+": CLIENT SETINFO is omitted", o.DisableIdentity, true)
			_ = client.Close()
		}
		_ = forLocker.Close()
	}
}

func TestTLSServerName(t *testing.T) {
	for text, name := range map[string]string{
		"rediss://h": "h", "rediss://h?sslHost=n": "n", "rediss+cluster://h": "", "rediss+sentinel://h/m": "",
	} {
		require.Equal(t, text, mustParse(t, text).Options().TLSConfig.ServerName, name)
	}
}

// unusedCredentialsStream is a streaming credentials provider that is never called.
type unusedCredentialsStream struct {
	auth.StreamingCredentialsProvider
}

// In redis://word@h, the word is tried as a password unless the caller supplies credentials in another way.
func TestLoneWordIsAUserNameOnceTheCallerAddsCredentials(t *testing.T) {
	for name, add := range map[string]func(*redis.Options){
		"nothing":    func(*redis.Options) {},
		"a password": func(o *redis.Options) { o.Password = "p" },
		"a provider": func(o *redis.Options) { o.CredentialsProvider = func() (string, string) { return "", "" } },
		"a provider with a context": func(o *redis.Options) {
			o.CredentialsProviderContext = func(context.Context) (string, string, error) { return "", "", nil }
		},
		"a stream": func(o *redis.Options) { o.StreamingCredentialsProvider = unusedCredentialsStream{} },
	} {
		a := mustParse(t, "redis://word@h")
		d := &dialer{address: a, options: a.Options()}
		add(d.options)
		require.Equal(t, "the word is offered as a password after adding "+name, d.logsInIfAsked(), name == "nothing")
	}
}

// runLogin authenticates against a fake server that sends the given replies and then disconnects. It returns the
// commands that were answered, followed by the outcome. It must run in a synctest bubble.
func runLogin(ctx context.Context, d *dialer, replies ...string) string {
	conn, server := net.Pipe()
	defer conn.Close()
	var commands []string
	go func() {
		defer server.Close()
		reader := bufio.NewReader(server)
		for _, reply := range replies {
			words, _ := readCommand(reader)
			commands = append(commands, strings.Join(words, " "))
			_, _ = io.WriteString(server, reply+"\r\n")
		}
	}()
	usable, err := d.logInIfAsked(ctx, conn, "server:1")
	synctest.Wait()
	return fmt.Sprintf("%s: usable=%t failed=%t", strings.Join(commands, ", "), usable, err != nil)
}

// The expected value lists the commands that the server answered, whether the connection is still usable, and whether
// logInIfAsked returned an error.
func TestPasswordGoesOnlyToAServerThatAsksForIt(t *testing.T) {
	const noAuth = "-NOAUTH Authentication required."
	for _, c := range []struct {
		replies []string
		want    string
	}{
		{[]string{"+PONG"}, "PING: usable=true failed=false"},
		{[]string{"-DENIED protected mode"}, "PING: usable=false failed=false"},
		{nil, ": usable=false failed=true"},
		{[]string{noAuth, "+OK"}, "PING, AUTH u p: usable=true failed=false"},
		{[]string{noAuth, "-WRONGPASS invalid"}, "PING, AUTH u p: usable=true failed=false"},
		{[]string{noAuth, "-ERR max number of clients reached"}, "PING, AUTH u p: usable=false failed=false"},
		{[]string{noAuth}, "PING: usable=false failed=true"},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := mustParse(t, "redis+sentinel://u:p@h/m")
			require.Equal(t, fmt.Sprint(c.replies), runLogin(t.Context(), &dialer{address: a, options: a.Options()}, c.replies...), c.want)
		})
	}
	synctest.Test(t, func(t *testing.T) {
		a := mustParse(t, "redis://p@h")
		d := &dialer{address: a, options: a.Options()}
		runLogin(t.Context(), d, noAuth, "+OK")
		require.Equal(t, "a server that has asked before", runLogin(t.Context(), d, "+OK"), "AUTH p: usable=true failed=false")
	})
}

func TestLoginLeavesNoDeadlineOrCancellationOnTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := mustParse(t, "redis://p@h")
		d := &dialer{address: a, options: a.tunedOptions(time.Second, time.Second)}
		conn, server := net.Pipe()
		defer conn.Close()
		go func() {
			_, _ = readCommand(bufio.NewReader(server))
			_, _ = io.WriteString(server, "+PONG\r\n")
			time.Sleep(time.Hour)
			_, _ = io.WriteString(server, "+")
		}()
		ctx, cancel := context.WithCancel(t.Context())
		_, _ = d.logInIfAsked(ctx, conn, "server:1")
		cancel()
		_, err := conn.Read(make([]byte, 1))
		require.Equal(t, "a read after an hour", err, nil)
	})
}

// serverError is an error reply from a Redis server.
type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}

func TestSentinelErrorsAreConfigErrorsOnlyIfAllRefuseFromTheStart(t *testing.T) {
	const wrongPassword = serverError("WRONGPASS invalid username-password pair")
	a := mustParse(t, "redis+sentinel://h/m")
	for _, c := range []struct {
		causes        []error
		everConnected bool
		wantText      string
		isConfig      bool
	}{
		{[]error{redis.Nil, redis.Nil}, false, `master's address: unknown master name "m"`, true},
		{[]error{redis.Nil}, true, `master's address: unknown master name "m"`, false},
		{[]error{wrongPassword}, false, "set sentinel_username and sentinel_password)", true},
		{[]error{serverError("ERR unknown command 'sentinel'")}, false, "usually 26379)", true},
		{[]error{nodeerror.ErrReplica}, false, nodeerror.ErrReplica.Error(), true},
		{[]error{redis.Nil, io.EOF, redis.Nil}, false, `master's address: EOF; unknown master name "m"`, false},
		{[]error{serverError("LOADING wait")}, false, "master's address: LOADING wait", false},
	} {
		err := a.explainSentinelErrors(errors.Join(c.causes...), c.everConnected)
		require.Equal(t, err.Error()+" ends with "+c.wantText, strings.HasSuffix(err.Error(), c.wantText), true)
		require.Equal(t, err.Error()+" is an ErrConfig", errors.Is(err, nodeerror.ErrConfig), c.isConfig)
		require.Equal(t, err.Error()+" is treated as a reply from the master", nodeerror.ServerReplied(err), false)
		require.Equal(t, err.Error()+" is an EOF", errors.Is(err, io.EOF), strings.Contains(c.wantText, "EOF"))
	}
	require.Equal(t, "the error of a closed client", a.explainSentinelErrors(redis.ErrClosed, false), redis.ErrClosed)
}

// Cancellation interrupts authentication by closing the connection, but the error must still be context.Canceled.
func TestCancelledLoginGivesNoConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := mustParse(t, "redis://p@h")
		conn, server := net.Pipe()
		defer server.Close()
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		usable, err := (&dialer{address: a, options: a.Options()}).logInIfAsked(ctx, conn, "server:1")
		require.Equal(t, "usable", usable, false)
		require.Equal(t, "error", err, context.Canceled)
	})
}

// A single word before the "@" may be a password, and a client's user name appears in traces.
func TestClientHasAUserNameOnlyTogetherWithAPassword(t *testing.T) {
	for text, user := range map[string]string{"redis://word@h": "", "redis://u:p@h": "u"} {
		require.Equal(t, text, mustParse(t, text).tunedOptions(time.Second, time.Second).Username, user)
	}
}
