// Package kubernetes_test tests the manifest, ../kubernetes.yaml: as text, by the
// types of Kubernetes, and by running a server as it says.
package kubernetes_test

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/quorumlock/redlock/internal/test/ports"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

type manifest struct {
	text    string
	service corev1.Service
	masters appsv1.StatefulSet
	budget  policyv1.PodDisruptionBudget
	network networkingv1.NetworkPolicy
}

// read takes the fields that the types have, and no others.
func read(t *testing.T) (m manifest) {
	text, err := os.ReadFile("../kubernetes.yaml")
	require.NoError(t, err)
	m.text = string(text)
	for doc := range strings.SplitSeq(m.text, "\n---\n") {
		var meta metav1.TypeMeta
		require.NoError(t, yaml.Unmarshal([]byte(doc), &meta))
		into := map[string]any{
			"v1 Service": &m.service, "apps/v1 StatefulSet": &m.masters,
			"policy/v1 PodDisruptionBudget": &m.budget, "networking.k8s.io/v1 NetworkPolicy": &m.network,
		}[meta.APIVersion+" "+meta.Kind]
		if into == nil {
			t.Fatalf("unexpected %+v", meta)
		}
		require.NoError(t, yaml.UnmarshalStrict([]byte(doc), into))
	}
	return m
}

// The manifest is what Kubernetes takes, and has what a lock service needs. Where a whole
// part of it is missing, this panics.
func TestManifest(t *testing.T) {
	m := read(t)
	spec, service, network := m.masters.Spec, m.service.Spec, m.network.Spec
	pod := spec.Template.Spec
	server, apart := pod.Containers[0], pod.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution[0]
	user, rights, resources := pod.SecurityContext, server.SecurityContext, server.Resources
	args := strings.Join(server.Args, " ")
	has := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(args) }
	selects := func(labels map[string]string) bool {
		return len(labels) > 0 && maps.Equal(labels, spec.Template.Labels)
	}
	mounts := func(name, path string, readOnly bool) bool {
		return slices.ContainsFunc(server.VolumeMounts, func(v corev1.VolumeMount) bool {
			return v.Name == name && v.MountPath == path && v.ReadOnly == readOnly
		})
	}
	pings := func(p *corev1.Probe) bool {
		return strings.Join(p.Exec.Command, " ") == "redis-cli -e ping" && p.TimeoutSeconds > 0
	}
	for what, ok := range map[string]bool{
		"three masters, a server each": *spec.Replicas >= 3 && len(pod.Containers) == 1 && selects(spec.Selector.MatchLabels),
		"a majority in its budget":     m.budget.Spec.MinAvailable.IntVal == *spec.Replicas/2+1 && selects(m.budget.Spec.Selector.MatchLabels),
		"one master for each zone":     apart.TopologyKey == corev1.LabelTopologyZone && selects(apart.LabelSelector.MatchLabels),
		"a name for each master":       spec.ServiceName == m.service.Name && service.ClusterIP == "None" && selects(service.Selector),
		"names in quarantine":          service.PublishNotReadyAddresses,
		"one port":                     len(server.Ports) == 1 && len(service.Ports) == 1,
		"that of Redis":                server.Ports[0].ContainerPort == 6379 && service.Ports[0].Port == 6379,
		"updates one by one":           spec.UpdateStrategy == appsv1.StatefulSetUpdateStrategy{Type: "RollingUpdate"},

		"no eviction":           has("--maxmemory-policy noeviction") && has("--maxmemory [0-9]"),
		"persistence by choice": has("--appendonly yes") && has("--appendfsync everysec"),
		"no replication":        !has("replica|slave|cluster|sentinel"),
		"users from a file":     has("--aclfile /etc/redis/users.acl") && !has("requirepass"),
		"that file as a secret": pod.Volumes[0].Secret.SecretName == "redlock" && mounts(pod.Volumes[0].Name, "/etc/redis", true),
		"a volume of its own":   has("--dir /data") && mounts(spec.VolumeClaimTemplates[0].Name, "/data", false),

		"probes that ask the server":     pings(server.StartupProbe) && pings(server.ReadinessProbe) && pings(server.LivenessProbe),
		"readiness after the quarantine": server.ReadinessProbe.InitialDelaySeconds > 10,
		"patience before it is killed":   server.LivenessProbe.PeriodSeconds*server.LivenessProbe.FailureThreshold >= 30,

		"a user that is not root": *user.RunAsNonRoot && *user.RunAsUser > 0 && user.FSGroup != nil,
		"a seccomp profile":       user.SeccompProfile.Type == corev1.SeccompProfileTypeRuntimeDefault,
		"no privileges":           !*rights.AllowPrivilegeEscalation && *rights.ReadOnlyRootFilesystem,
		"no capabilities":         slices.Equal(rights.Capabilities.Drop, []corev1.Capability{"ALL"}) && len(rights.Capabilities.Add) == 0,
		"no token of the cluster": !*pod.AutomountServiceAccountToken,
		"memory above maxmemory":  resources.Limits.Memory().Value() >= 512<<20 && resources.Limits.Memory().Equal(*resources.Requests.Memory()),
		"no limit of CPU":         resources.Limits.Cpu().IsZero() && !resources.Requests.Cpu().IsZero(),
		"clients only":            len(network.Ingress) == 1 && len(network.Ingress[0].From) == 1 && selects(network.PodSelector.MatchLabels),
		"no way out":              len(network.PolicyTypes) == 2 && len(network.Egress) == 0,
	} {
		if !ok {
			t.Errorf("it lacks %s", what)
		}
	}
}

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
	require.NoError(t, os.WriteFile(filepath.Join(dir, "users.acl"), []byte("\n"+users(t, "correct-horse")), 0o600))
	addr, reservation, err := ports.Reserve()
	require.NoError(t, err)
	t.Cleanup(func() { _ = reservation.Close() })
	cmd := exec.Command(binary)
	for _, arg := range read(t).masters.Spec.Template.Spec.Containers[0].Args {
		cmd.Args = append(cmd.Args, strings.NewReplacer("/data", dir, "/etc/redis", dir).Replace(arg))
	}
	cmd.Args = append(cmd.Args, "--bind", "127.0.0.1", "--port", strings.TrimPrefix(addr, "127.0.0.1:"))
	require.NoError(t, cmd.Start())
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
	require.NoError(t, err)
	defer l.Close()
	for err = l.Bootstrap(t.Context()); err != nil; err = l.Bootstrap(t.Context()) { // a busy machine
		if !strings.Contains(err.Error(), "no answer") {
			t.Fatal(err)
		}
	}
	k, err := l.Lock(t.Context(), "a", redlock.Wait(20*time.Second))
	require.NoError(t, err)
	require.NoError(t, k.Unlock(t.Context()))
}

// The rights of the user are those that are documented, and tested word by word.
func TestRights(t *testing.T) {
	docs, err := os.ReadFile("../../docs/servers.md")
	require.NoError(t, err)
	rights := regexp.MustCompile(`~lock:\* .*\+\w+`).FindString(string(docs))
	if rights == "" || !strings.HasSuffix(users(t, "x"), " "+rights+"\n") {
		t.Errorf("the user is not given exactly %q", rights)
	}
}
