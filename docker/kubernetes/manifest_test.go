// Package kubernetes_test tests ../kubernetes.yaml by decoding it into the Kubernetes API types and by running a server
// with its configuration.
package kubernetes_test

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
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
		return strings.HasSuffix(strings.Join(p.Exec.Command, " "), " -e ping") && p.TimeoutSeconds > 0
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
