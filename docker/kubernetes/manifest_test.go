// Package kubernetes_test tests ../kubernetes.yaml by decoding it into the Kubernetes API types and by running a server
// with its configuration.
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

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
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

// mustReadManifest decodes the manifest, and fails the test on unknown resource kinds or fields.
func mustReadManifest(t *testing.T) (m manifest) {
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

// The manifest matches the Kubernetes API types and has the settings that a lock service needs. The test panics if a
// whole section is missing.
func TestManifest(t *testing.T) {
	m := mustReadManifest(t)
	spec := m.masters.Spec
	service := m.service.Spec
	budget := m.budget.Spec
	network := m.network.Spec
	pod := spec.Template.Spec
	server := pod.Containers[0]
	antiAffinity := pod.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution[0]
	podSecurity := pod.SecurityContext
	permissions := server.SecurityContext
	resources := server.Resources
	args := strings.Join(server.Args, " ")
	hasArg := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(args) }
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
	for requirement, ok := range map[string]bool{
		"three single-container pods": *spec.Replicas >= 3 && len(pod.Containers) == 1 && selects(spec.Selector.MatchLabels),
		"one master for each zone":    antiAffinity.TopologyKey == corev1.LabelTopologyZone && selects(antiAffinity.LabelSelector.MatchLabels),
		"a DNS name for each master":  spec.ServiceName == m.service.Name && service.ClusterIP == "None" && selects(service.Selector),
		"DNS names during quarantine": service.PublishNotReadyAddresses,
		"one port":                    len(server.Ports) == 1 && len(service.Ports) == 1,
		"the standard Redis port":     server.Ports[0].ContainerPort == 6379 && service.Ports[0].Port == 6379,

		"one eviction at a time":            budget.MaxUnavailable.String() == "1" && budget.MinAvailable == nil,
		"a budget for the masters":          selects(budget.Selector.MatchLabels),
		"no updates that ignore the budget": spec.UpdateStrategy == appsv1.StatefulSetUpdateStrategy{Type: "OnDelete"},
		"replacement while another is down": spec.PodManagementPolicy == appsv1.ParallelPodManagement,

		"no eviction":            hasArg("--maxmemory-policy noeviction") && hasArg("--maxmemory [0-9]"),
		"AOF persistence":        hasArg("--appendonly yes") && hasArg("--appendfsync everysec"),
		"no replication":         !hasArg("replica|slave|cluster|sentinel"),
		"users from an ACL file": hasArg("--aclfile /etc/redis/users.acl") && !hasArg("requirepass"),
		"ACL file from a Secret": pod.Volumes[0].Secret.SecretName == "redlock" && mounts(pod.Volumes[0].Name, "/etc/redis", true),
		"a separate volume":      hasArg("--dir /data") && mounts(spec.VolumeClaimTemplates[0].Name, "/data", false),

		"probes that send PING":           pings(server.StartupProbe) && pings(server.ReadinessProbe) && pings(server.LivenessProbe),
		"readiness after the quarantine":  server.ReadinessProbe.InitialDelaySeconds > 10,
		"liveness tolerates a 30 s stall": server.LivenessProbe.PeriodSeconds*server.LivenessProbe.FailureThreshold >= 30,

		"a user that is not root":   *podSecurity.RunAsNonRoot && *podSecurity.RunAsUser > 0 && podSecurity.FSGroup != nil,
		"a seccomp profile":         podSecurity.SeccompProfile.Type == corev1.SeccompProfileTypeRuntimeDefault,
		"no privileges":             !*permissions.AllowPrivilegeEscalation && *permissions.ReadOnlyRootFilesystem,
		"no capabilities":           slices.Equal(permissions.Capabilities.Drop, []corev1.Capability{"ALL"}) && len(permissions.Capabilities.Add) == 0,
		"no service account token":  !*pod.AutomountServiceAccountToken,
		"memory above maxmemory":    resources.Limits.Memory().Value() >= 512<<20 && resources.Limits.Memory().Equal(*resources.Requests.Memory()),
		"no CPU limit":              resources.Limits.Cpu().IsZero() && !resources.Requests.Cpu().IsZero(),
		"ingress from clients only": len(network.Ingress) == 1 && len(network.Ingress[0].From) == 1 && selects(network.PodSelector.MatchLabels),
		"no egress":                 len(network.PolicyTypes) == 2 && len(network.Egress) == 0,
	} {
		if !ok {
			t.Errorf("requirement not met: %s", requirement)
		}
	}
}

// mustReadACLFile returns the ACL file from the manifest's header comment, with the given password filled in.
func mustReadACLFile(t *testing.T, password string) string {
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(password)))
	text := strings.Replace(mustReadManifest(t).text, `$(printf %s "$PASSWORD" | sha256sum | cut -d' ' -f1)`, hash, 1)
	list := regexp.MustCompile(`(?m)^#   user .*\n`).FindAllString(text, -1)
	if len(list) != 2 {
		t.Fatalf("got ACL users %q, want two", list)
	}
	return strings.ReplaceAll(strings.Join(list, ""), "#   user ", "user ")
}

// On a server with the manifest's arguments and ACL file, the "locks" user can acquire locks, and unauthenticated
// clients can only PING.
func TestServerEnforcesACL(t *testing.T) {
	binary, err := exec.LookPath("redis-server")
	if err != nil {
		if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "redis") {
			t.Fatal(err)
		}
		t.Skip(err)
	}
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "users.acl"), []byte("\n"+mustReadACLFile(t, "correct-horse")), 0o600))
	addr, reservation, err := ports.Reserve()
	require.NoError(t, err)
	t.Cleanup(func() { _ = reservation.Close() })
	cmd := exec.Command(binary)
	for _, arg := range mustReadManifest(t).masters.Spec.Template.Spec.Containers[0].Args {
		cmd.Args = append(cmd.Args, strings.NewReplacer("/data", dir, "/etc/redis", dir).Replace(arg))
	}
	// The ACL file must also load with the default of Redis 6.2, where a new user has access to all channels.
	cmd.Args = append(cmd.Args, "--acl-pubsub-default", "allchannels")
	cmd.Args = append(cmd.Args, "--bind", "127.0.0.1", "--port", strings.TrimPrefix(addr, "127.0.0.1:"))
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})

	anonymous := redis.NewClient(&redis.Options{Addr: addr})
	defer anonymous.Close()
	require.EventuallyNoError(t, 20*time.Second, func() error { return anonymous.Ping(t.Context()).Err() })
	for _, err := range []error{anonymous.Get(t.Context(), "lock:a").Err(), anonymous.Info(t.Context()).Err(), anonymous.FlushAll(t.Context()).Err()} {
		if err == nil || !strings.HasPrefix(err.Error(), "NOPERM") {
			t.Errorf("unauthenticated command: got %v, want NOPERM", err)
		}
	}
	locker, err := redlock.Open([]string{"redis://locks:correct-horse@" + addr},
		redlock.WithKeyPrefix("lock:"), redlock.WithNodeTimeout(450*time.Millisecond))
	require.NoError(t, err)
	defer locker.Close()
	// Bootstrap may time out on a busy machine.
	for err = locker.Bootstrap(t.Context()); err != nil; err = locker.Bootstrap(t.Context()) {
		if !strings.Contains(err.Error(), "no answer") {
			t.Fatal(err)
		}
	}
	lock, err := locker.Lock(t.Context(), "a", redlock.Wait(20*time.Second))
	require.NoError(t, err)
	require.NoError(t, lock.Unlock(t.Context()))
}

// The ACL user has exactly the permissions in docs/servers.md, each of which is tested elsewhere.
func TestPermissionsMatchDocs(t *testing.T) {
	docs, err := os.ReadFile("../../docs/servers.md")
	require.NoError(t, err)
	permissions := regexp.MustCompile(`resetchannels ~lock:\* .*\+\w+`).FindString(string(docs))
	if permissions == "" || !strings.HasSuffix(mustReadACLFile(t, "x"), " "+permissions+"\n") {
		t.Errorf("the user is not given exactly %q", permissions)
	}
}
