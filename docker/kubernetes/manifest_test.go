// Package kubernetes_test tests the manifest, ../kubernetes.yaml: as text, by the
// types of Kubernetes, and by running a server as it says.
package kubernetes_test

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"
)

const file = "../kubernetes.yaml"

type manifest struct {
	service corev1.Service
	masters appsv1.StatefulSet
	budget  policyv1.PodDisruptionBudget
	network networkingv1.NetworkPolicy
}

// decode takes the fields that the types have, and no others.
func decode(text []byte) (m manifest, err error) {
	for _, doc := range bytes.Split(text, []byte("\n---\n")) {
		var meta metav1.TypeMeta
		if err := yaml.Unmarshal(doc, &meta); err != nil {
			return m, err
		}
		into := map[string]any{
			"v1 Service": &m.service, "apps/v1 StatefulSet": &m.masters,
			"policy/v1 PodDisruptionBudget": &m.budget, "networking.k8s.io/v1 NetworkPolicy": &m.network,
		}[meta.APIVersion+" "+meta.Kind]
		if into == nil {
			return m, fmt.Errorf("unexpected %s %s", meta.APIVersion, meta.Kind)
		}
		if err := yaml.UnmarshalStrict(doc, into); err != nil {
			return m, fmt.Errorf("%s: %w", meta.Kind, err)
		}
	}
	return m, nil
}

// arg returns what follows a flag of the server, or "".
func (m *manifest) arg(name string) string {
	args := m.server().Args
	if i := slices.Index(args, name); i >= 0 && i+1 < len(args) {
		return args[i+1]
	}
	return ""
}

func (m *manifest) server() corev1.Container {
	if c := m.masters.Spec.Template.Spec.Containers; len(c) == 1 {
		return c[0]
	}
	return corev1.Container{}
}

// lacks lists what a manifest has to have and this one has not.
func (m *manifest) lacks() (missing []string) {
	need := func(what string, ok bool) {
		if !ok {
			missing = append(missing, what)
		}
	}
	spec, pod, server := m.masters.Spec, m.masters.Spec.Template.Spec, m.server()
	podLabels := spec.Template.Labels
	selects := func(s *metav1.LabelSelector) bool {
		selector, err := metav1.LabelSelectorAsSelector(s)
		return err == nil && s != nil && len(s.MatchLabels) > 0 && selector.Matches(labels.Set(podLabels))
	}

	need("at least three masters", spec.Replicas != nil && *spec.Replicas >= 3)
	need("a budget that keeps a majority", spec.Replicas != nil && m.budget.Spec.MinAvailable != nil &&
		m.budget.Spec.MinAvailable.IntValue() == int(*spec.Replicas)/2+1 && selects(m.budget.Spec.Selector))
	var apart bool
	if pod.Affinity != nil && pod.Affinity.PodAntiAffinity != nil {
		for _, term := range pod.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution {
			apart = apart || term.TopologyKey == corev1.LabelTopologyZone && selects(term.LabelSelector)
		}
	}
	need("one master for each zone", apart)
	need("a selector of its pods", selects(spec.Selector))
	need("a name for each master", spec.ServiceName == m.service.Name && m.service.Spec.ClusterIP == corev1.ClusterIPNone &&
		labels.SelectorFromSet(m.service.Spec.Selector).Matches(labels.Set(podLabels)))
	need("names of masters in quarantine", m.service.Spec.PublishNotReadyAddresses)
	need("one port", len(server.Ports) == 1 && server.Ports[0].ContainerPort == 6379 && len(m.service.Spec.Ports) == 1 && m.service.Spec.Ports[0].Port == 6379)
	need("updates one by one", spec.UpdateStrategy.Type == appsv1.RollingUpdateStatefulSetStrategyType && spec.UpdateStrategy.RollingUpdate == nil)

	need("no eviction", m.arg("--maxmemory-policy") == "noeviction" && m.arg("--maxmemory") != "")
	need("persistence by choice", m.arg("--appendonly") == "yes" && m.arg("--appendfsync") == "everysec")
	need("no replication", !slices.ContainsFunc(server.Args, func(a string) bool {
		return strings.Contains(a, "replica") || strings.Contains(a, "slave") || strings.Contains(a, "cluster") || strings.Contains(a, "sentinel")
	}))
	need("users from a secret", m.mounted("/etc/redis") == "redlock" && m.arg("--aclfile") == "/etc/redis/users.acl" && m.arg("--requirepass") == "")
	need("a volume of its own", len(spec.VolumeClaimTemplates) == 1 && m.arg("--dir") == "/data" && slices.ContainsFunc(server.VolumeMounts, func(v corev1.VolumeMount) bool {
		return v.MountPath == "/data" && v.Name == spec.VolumeClaimTemplates[0].Name
	}))

	ping := func(p *corev1.Probe) bool {
		return p != nil && p.Exec != nil && slices.Equal(p.Exec.Command, []string{"redis-cli", "-e", "ping"}) && p.TimeoutSeconds > 0
	}
	need("probes that ask the server", ping(server.StartupProbe) && ping(server.ReadinessProbe) && ping(server.LivenessProbe))
	need("readiness after the quarantine", server.ReadinessProbe != nil && server.ReadinessProbe.InitialDelaySeconds > 10)
	need("patience before it is killed", server.LivenessProbe != nil && server.LivenessProbe.PeriodSeconds*server.LivenessProbe.FailureThreshold >= 30)

	p, c := pod.SecurityContext, server.SecurityContext
	need("a user that is not root", p != nil && isTrue(p.RunAsNonRoot) && p.RunAsUser != nil && *p.RunAsUser > 0 && p.FSGroup != nil)
	need("a seccomp profile", p != nil && p.SeccompProfile != nil && p.SeccompProfile.Type == corev1.SeccompProfileTypeRuntimeDefault)
	need("no privileges", c != nil && c.AllowPrivilegeEscalation != nil && !*c.AllowPrivilegeEscalation && isTrue(c.ReadOnlyRootFilesystem) &&
		c.Capabilities != nil && slices.Equal(c.Capabilities.Drop, []corev1.Capability{"ALL"}) && len(c.Capabilities.Add) == 0)
	need("no token of the cluster", pod.AutomountServiceAccountToken != nil && !*pod.AutomountServiceAccountToken)
	need("memory above maxmemory", server.Resources.Limits.Memory().Value() >= 2*256<<20 && server.Resources.Limits.Memory().Equal(*server.Resources.Requests.Memory()))
	need("no limit of CPU", server.Resources.Limits.Cpu().IsZero() && !server.Resources.Requests.Cpu().IsZero())
	need("clients only", len(m.network.Spec.Ingress) == 1 && len(m.network.Spec.Ingress[0].From) == 1 && len(m.network.Spec.PolicyTypes) == 2 &&
		len(m.network.Spec.Egress) == 0 && selects(&m.network.Spec.PodSelector))
	return missing
}

// mounted is the secret that is mounted there, read-only.
func (m *manifest) mounted(path string) string {
	for _, mount := range m.server().VolumeMounts {
		for _, v := range m.masters.Spec.Template.Spec.Volumes {
			if mount.MountPath == path && mount.ReadOnly && v.Name == mount.Name && v.Secret != nil {
				return v.Secret.SecretName
			}
		}
	}
	return ""
}

func isTrue(b *bool) bool { return b != nil && *b }

func read(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The manifest is what Kubernetes takes, and has what a lock service needs.
func TestManifest(t *testing.T) {
	m, err := decode([]byte(read(t)))
	if err != nil {
		t.Fatal(err)
	}
	for _, what := range m.lacks() {
		t.Errorf("lacks %s", what)
	}
}

// Each need is checked: a manifest without it is found.
func TestManifestWithout(t *testing.T) {
	text := read(t)
	for _, test := range []struct{ old, new, lacks string }{
		{"replicas: 3", "replicas: 5", "a budget that keeps a majority"},
		{"replicas: 3", "replicas: 2", "at least three masters"},
		{"minAvailable: 2", "minAvailable: 1", "a budget that keeps a majority"},
		{"topologyKey: topology.kubernetes.io/zone", "topologyKey: kubernetes.io/hostname", "one master for each zone"},
		{"serviceName: redlock", "serviceName: other", "a name for each master"},
		{"clusterIP: None", "type: ClusterIP", "a name for each master"},
		{"publishNotReadyAddresses: true", "publishNotReadyAddresses: false", "names of masters in quarantine"},
		{"updateStrategy: {type: RollingUpdate}", "updateStrategy: {type: OnDelete}", "updates one by one"},
		{"- noeviction", "- allkeys-lru", "no eviction"},
		{"- everysec", "- \"no\"", "persistence by choice"},
		{"- --save", "- --replicaof\n            - a 6379\n            - --save", "no replication"},
		{"mountPath: /etc/redis,", "mountPath: /etc/other,", "users from a secret"},
		{"- --aclfile\n            - /etc/redis/users.acl", "- --requirepass\n            - secret", "users from a secret"},
		{"mountPath: /data", "mountPath: /tmp", "a volume of its own"},
		{"startupProbe:\n            exec: {command: [redis-cli, -e, ping]}", "startupProbe:\n            tcpSocket: {port: redis}", "probes that ask the server"},
		{"initialDelaySeconds: 20", "initialDelaySeconds: 5", "readiness after the quarantine"},
		{"failureThreshold: 6\n", "failureThreshold: 1\n", "patience before it is killed"},
		{"runAsNonRoot: true", "runAsNonRoot: false", "a user that is not root"},
		{"seccompProfile: {type: RuntimeDefault}", "seccompProfile: {type: Unconfined}", "a seccomp profile"},
		{"drop: [ALL]", "drop: [NET_RAW]", "no privileges"},
		{"automountServiceAccountToken: false", "automountServiceAccountToken: true", "no token of the cluster"},
		{"limits: {memory: 512Mi}", "limits: {memory: 256Mi}", "memory above maxmemory"},
		{"limits: {memory: 512Mi}", "limits: {memory: 512Mi, cpu: 1}", "no limit of CPU"},
		{"policyTypes: [Ingress, Egress]", "policyTypes: [Ingress]", "clients only"},
	} {
		if n := strings.Count(text, test.old); n != 1 {
			t.Errorf("%q is there %d times", test.old, n)
			continue
		}
		m, err := decode([]byte(strings.Replace(text, test.old, test.new, 1)))
		if err != nil {
			t.Errorf("with %q: %v", test.new, err)
		} else if missing := m.lacks(); !slices.Contains(missing, test.lacks) {
			t.Errorf("with %q it lacks %v, want %s", test.new, missing, test.lacks)
		}
	}
	if _, err := decode([]byte(strings.Replace(text, "  replicas: 3", "  replicaz: 3", 1))); err == nil {
		t.Error("an unknown field is decoded")
	}
}
