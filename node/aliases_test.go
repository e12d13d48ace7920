package node_test

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/node"
)

// aliasMembers lists the exported fields and methods of each alias. API comparison tools do not resolve aliases, so
// only this list protects the members from incompatible changes.
var aliasMembers = map[reflect.Type]string{
	reflect.TypeFor[node.Request](): "Op Op, Key string, Value string, TTL Duration, Token uint64, Repair bool, " +
		"Held bool, Other string, Next string, Live Duration, Quarantine Duration, All []Entry, Slots int, " +
		"FirstSlot int, Standing Standing, Suffix string, QueueEntries []QueueEntry, Wake bool, " +
		"Announce MessageKind, Decided <-chan struct {}, Prepare func()",
	reflect.TypeFor[node.Reply](): "Vote Vote, Sent bool, Permanent bool, Repeated bool, Repaired bool, Behind bool, First bool, " +
		"Err error, Holder string, Left Duration, MaxTTL Duration, Readers []string, Key string, Keys []string, " +
		"Token uint64, State State, Identity string, Now uint64, Free []int, QueueEntries []QueueEntry, Handed []Entry",
	reflect.TypeFor[node.Op]():    "String func() string",
	reflect.TypeFor[node.Entry](): "Key string, Value string",
	reflect.TypeFor[node.QueueEntry](): "Waiter string, Ticket uint64, Live Duration, " +
		"Before func(QueueEntry) bool, Value func() string",
	reflect.TypeFor[node.Message](): "At uint64, Kind MessageKind, Key string, Value string, Token uint64, " +
		"Next string, Rival uint64, FreeSlots int",
	reflect.TypeFor[node.Rules](): "Guard bool, MaxTTL Duration, MinQuarantine Duration, N int, Fencing bool, " +
		"Lag Duration, Namespace string, Witness bool, Groups int, Group int, HashTag string, Sentinel bool, BestEffort bool",
	reflect.TypeFor[node.Target]():  "Name string, DB int, TLS bool, Failover bool, Deaf bool, Cluster bool, Pooled bool",
	reflect.TypeFor[node.Result]():  "Value interface {}, Err error",
	reflect.TypeFor[node.Command](): "Op Op, Rules Rules, Requests []Request",
	reflect.TypeFor[node.EpochRecord](): "Identity string, MaxTTL Duration, N int, Admitted Time, " +
		"Quarantine Duration, CaughtUp bool, Groups int, Group int, Left func(Time) Duration",
	reflect.TypeFor[node.Conn]():        "Close func(bool), Do func(Context, [][]interface {}, []Result) error",
	reflect.TypeFor[node.ServerError](): "Error func() string, RedisError func()",
}

var packageQualifier = regexp.MustCompile(`\w+\.`)

// exportedMembers returns the name and type of each exported field and method of a type.
func exportedMembers(typ reflect.Type) []string {
	var members []string
	add := func(name string, memberType reflect.Type) {
		members = append(members, name+" "+packageQualifier.ReplaceAllString(memberType.String(), ""))
	}
	if typ.Kind() == reflect.Struct {
		for field := range typ.Fields() {
			if field.IsExported() {
				add(field.Name, field.Type)
			}
		}
	}
	if typ.Kind() == reflect.Interface {
		for method := range typ.Methods() {
			add(method.Name, method.Type)
		}
		return members
	}
	for method, bound := range reflect.New(typ).Methods() {
		add(method.Name, bound.Type())
	}
	return members
}

// typeComments returns the comment of each exported type of package node.
func typeComments(t *testing.T) map[string]string {
	entries, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	fileSet := token.NewFileSet()
	var files []*ast.File
	for _, entry := range entries {
		if file, err := parser.ParseFile(fileSet, entry.Name(), nil, parser.ParseComments); err == nil {
			files = append(files, file)
		}
	}
	pkg, err := doc.NewFromFiles(fileSet, files, "node")
	if err != nil {
		t.Fatal(err)
	}
	comments := make(map[string]string)
	for _, typ := range pkg.Types {
		comments[typ.Name] = typ.Doc
	}
	return comments
}

// Each alias must keep the members listed in aliasMembers. Its doc comment must mention all of them, because go doc
// does not show the members of an alias.
func TestAliasesKeepAndDocumentTheirMembers(t *testing.T) {
	t.Parallel()
	comments := typeComments(t)
	for typ, want := range aliasMembers {
		members := exportedMembers(typ)
		if strings.Join(members, ", ") != want {
			t.Errorf("%v has the members %q, want %q", typ, members, want)
		}
		for _, member := range members {
			name, _, _ := strings.Cut(member, " ")
			if !regexp.MustCompile(`\b` + name + `\b`).MatchString(comments[typ.Name()]) {
				t.Errorf("the comment of %s does not name %s", typ.Name(), name)
			}
		}
	}
}
