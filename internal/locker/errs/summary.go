package errs

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/internal/excerpt"
)

// maxClauses limits the distinct reasons in a message. Reasons with and without a source are counted separately, so
// that many node errors cannot displace the reason that explains them.
const maxClauses = 10

// sourceKinds lists the words with which a wrapping error can name its source, as in "node a: timeout".
var sourceKinds = []string{"node", "group", "lock"}

// clause is the part of a message that all identical reasons share.
type clause struct {
	// sourceKind is an element of sourceKinds, or empty if the reason names no source.
	sourceKind string
	cause      string
}

// summarize returns the texts that describe reasons, in their order. Identical reasons are merged, as in
// "nodes a, b: timeout". The last text counts the reasons that were omitted, if there are any.
func summarize(reasons []error) []string {
	var clauses []clause
	sourcesByClause := make(map[clause][]string)
	countByKind := make(map[string]int)
	omitted := 0
	for _, reason := range reasons {
		c, source := splitReason(reason)
		sources, isListed := sourcesByClause[c]
		if !isListed && countByKind[c.sourceKind] == maxClauses {
			omitted++
			continue
		}
		if !isListed {
			clauses = append(clauses, c)
			countByKind[c.sourceKind]++
		}
		sourcesByClause[c] = append(sources, source)
	}
	var texts []string
	for _, c := range clauses {
		texts = append(texts, c.format(sourcesByClause[c]))
	}
	if omitted > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", omitted))
	}
	return texts
}

// splitReason separates the name of a reason's source from its cause. It compares texts, because the wrapping errors
// come from packages that this one cannot import.
func splitReason(reason error) (c clause, source string) {
	text := TextWithoutPrefix(reason)
	kind, afterKind, _ := strings.Cut(text, " ")
	wrapped := errors.Unwrap(reason)
	if wrapped == nil || !slices.Contains(sourceKinds, kind) {
		return clause{cause: text}, ""
	}
	for _, cause := range []string{wrapped.Error(), TextWithoutPrefix(wrapped)} {
		if source, found := strings.CutSuffix(afterKind, ": "+cause); found {
			return clause{sourceKind: kind, cause: cause}, source
		}
	}
	return clause{cause: text}, ""
}

func (c clause) format(sources []string) string {
	cause := excerpt.Message(c.cause)
	if c.sourceKind == "" {
		return cause
	}
	kind := c.sourceKind
	if len(sources) > 1 {
		kind += "s"
	}
	return kind + " " + excerpt.Sources(sources) + ": " + cause
}
