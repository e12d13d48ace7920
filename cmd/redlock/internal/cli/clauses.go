package cli

import (
	"errors"
	"fmt"
	"strings"
)

// Clauses collects the parts of one message, such as everything that is wrong with a command line.
type Clauses []string

// AddIf formats and appends a clause if the condition is true.
func (c *Clauses) AddIf(condition bool, format string, args ...any) {
	if condition {
		*c = append(*c, fmt.Sprintf(format, args...))
	}
}

// String joins the clauses with semicolons.
func (c Clauses) String() string { return strings.Join(c, "; ") }

// Err returns the joined clauses as an error, or nil if there are no clauses.
func (c Clauses) Err() error {
	if len(c) == 0 {
		return nil
	}
	return errors.New(c.String())
}
