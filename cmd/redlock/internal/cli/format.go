package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// FormatFlags choose between a table for people and JSON for programs. Without either flag, a
// terminal gets the table and any other output gets JSON.
type FormatFlags struct {
	JSON  bool `name:"json" xor:"format" group:"Output" help:"Print JSON (default outside a terminal)."`
	Table bool `xor:"format" group:"Output" help:"Print a table (default in a terminal)."`
}

// Report is the result of a subcommand. Its JSON output is what encoding/json makes of it.
type Report interface {
	// Print prints the report for a person to read.
	Print(*display.Page)
}

// WantsJSON reports whether a report written to out must be in JSON.
func (f FormatFlags) WantsJSON(out io.Writer) bool {
	return f.JSON || !f.Table && !display.IsTerminal(out)
}

// WriteReport writes a report to out in the chosen format.
func (f FormatFlags) WriteReport(out io.Writer, report Report) {
	if !f.WantsJSON(out) {
		report.Print(display.NewPage(out))
		return
	}
	var encoded strings.Builder
	encoder := json.NewEncoder(&encoded)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(report)
	fmt.Fprint(out, display.PrintableJSON(encoded.String()))
}
