package maxttlcmd

import (
	"fmt"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// report is the output of the subcommand.
type report struct {
	// MaxTTL is the longest that any node has, or 0 if none has one.
	MaxTTL  display.Millis `json:"max_ttl_ms"`
	Changed bool           `json:"changed"`
	Nodes   []nodeReport   `json:"nodes"`
}

type nodeReport struct {
	Node string `json:"node"`
	// MaxTTL is 0 if the node has none, or has not answered.
	MaxTTL display.Millis `json:"max_ttl_ms"`
	Error  string         `json:"error,omitempty"`
}

func newReport(epochs []connect.EpochReply, changed bool) *report {
	r := &report{Changed: changed}
	for _, epoch := range epochs {
		n := nodeReport{Node: epoch.Node.Name(), MaxTTL: display.Millis(epoch.MaxTTL)}
		if epoch.Err != nil {
			n.Error = epoch.Err.Error()
		}
		r.Nodes = append(r.Nodes, n)
		r.MaxTTL = max(r.MaxTTL, n.MaxTTL)
	}
	return r
}

// Print prints the MaxTTL, and a line for each node that does not have it.
func (r *report) Print(page *display.Page) {
	if r.MaxTTL == 0 {
		// The error that follows says why there is none.
		return
	}
	summary := fmt.Sprintf("the MaxTTL is %v", time.Duration(r.MaxTTL))
	if r.Changed {
		summary += " from now on; quarantines already in progress are not shortened"
	}
	page.Paragraph(display.Span{}, summary, 2)
	for _, n := range r.Nodes {
		if n.MaxTTL != r.MaxTTL {
			page.Paragraph(display.Span{}, n.describeDifference(), 2)
		}
	}
}

// describeDifference says what a node has in place of the longest MaxTTL.
func (n nodeReport) describeDifference() string {
	switch {
	case n.Error != "":
		return n.Node + " could not be read"
	case n.MaxTTL == 0:
		return n.Node + " has no MaxTTL yet: it is new or has lost its data"
	}
	return fmt.Sprintf("%s has a shorter MaxTTL of %v", n.Node, time.Duration(n.MaxTTL))
}
