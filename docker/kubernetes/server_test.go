package kubernetes_test

import (
	"crypto/sha256"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// users is the list of users in the head of the manifest, for that password.
func users(t *testing.T, password string) string {
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(password)))
	text := strings.Replace(read(t).text, `$(printf %s "$PASSWORD" | sha256sum | cut -d' ' -f1)`, hash, 1)
	list := regexp.MustCompile(`(?m)^#   user .*\n`).FindAllString(text, -1)
	if len(list) != 2 {
		t.Fatalf("users: %q", list)
	}
	return strings.ReplaceAll(strings.Join(list, ""), "#   user ", "user ")
}

// A server that is started as the manifest says takes locks of the one user, and
// pings of everybody, and nothing else of anybody.
func TestServer(t *testing.T) {
	binary, err := exec.LookPath("redis-server")
	if err != nil {
		if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "redis") {
			t.Fatal(err)
		}
		t.Skip(err)
	}
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "users.acl"), []byte("\n"+users(t, "correct-horse")), 0o600))
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	addr := free.Addr().String()
	must(t, free.Close())
	cmd := exec.Command(binary)
	for _, arg := range read(t).masters.Spec.Template.Spec.Containers[0].Args {
		cmd.Args = append(cmd.Args, strings.NewReplacer("/data", dir, "/etc/redis", dir).Replace(arg))
	}
	cmd.Args = append(cmd.Args, "--bind", "127.0.0.1", "--port", strings.TrimPrefix(addr, "127.0.0.1:"))
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })

	anybody := redis.NewClient(&redis.Options{Addr: addr})
	defer anybody.Close()
	for end := time.Now().Add(20 * time.Second); anybody.Ping(t.Context()).Err() != nil; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("never answers a ping: %v", anybody.Ping(t.Context()).Err())
		}
	}
	for _, err := range []error{anybody.Get(t.Context(), "lock:a").Err(), anybody.Info(t.Context()).Err(), anybody.FlushAll(t.Context()).Err()} {
		if err == nil || !strings.HasPrefix(err.Error(), "NOPERM") {
			t.Errorf("anybody: %v", err)
		}
	}
	l, err := redlock.Open([]string{"redis://locks:correct-horse@" + addr},
		redlock.WithKeyPrefix("lock:"), redlock.WithNodeTimeout(450*time.Millisecond))
	must(t, err)
	defer l.Close()
	for err = l.Bootstrap(t.Context()); err != nil; err = l.Bootstrap(t.Context()) { // a busy machine
		if !strings.Contains(err.Error(), "no answer") {
			t.Fatal(err)
		}
	}
	k, err := l.Lock(t.Context(), "a", redlock.Wait(20*time.Second))
	must(t, err)
	must(t, k.Unlock(t.Context()))
}

// The rights of the user are those that are documented, and tested word by word.
func TestRights(t *testing.T) {
	docs, err := os.ReadFile("../../docs/operations.md")
	must(t, err)
	rights := regexp.MustCompile(`~lock:\* .*\+\w+`).FindString(string(docs))
	if rights == "" || !strings.HasSuffix(users(t, "x"), " "+rights+"\n") {
		t.Errorf("the user is not given exactly %q", rights)
	}
}
