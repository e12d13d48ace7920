package report

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"html"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/shortdir"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// The page escapes all names, errors and plans, and contains nothing that runs or is fetched.
func TestEverythingIsEscaped(t *testing.T) {
	const evil = `</title></style></script>"'><script>alert(1)</script><img>`
	r := mustLoadReportWithTimeline(t)
	active := regexp.MustCompile(`(?i)<(script|link|img|iframe|object|embed)|` +
		`\b(src|srcset|action|xlink:href)=|href="[^#]|@import|url\([^#]|\bon[a-z]+=`)
	text, err := json.Marshal(r)
	require.NoError(t, err)
	quoted, _ := json.Marshal(evil)
	// This replaces every string value except the timestamp.
	text = regexp.MustCompile(`([:\[])"[^"]*[^"Z]"([,}\]])`).ReplaceAll(text, fmt.Append(nil, "$1", string(quoted), "$2"))
	require.NoError(t, json.Unmarshal(text, r))
	r.Tiers[0].Faults[evil] = 1
	for i := range r.Timelines[0].Records {
		rec := &r.Timelines[0].Records[i]
		rec.Name, rec.How, rec.Text = evil, evil, evil
	}
	page := mustRenderFile(t, r, HTML)
	closed := strings.Count(page, "</style>") + strings.Count(page, "</title>") - strings.Count(page, "<title>")
	if n := strings.Count(page, "alert(1)"); active.MatchString(page) || n < 100 || closed != 1 {
		t.Errorf("the page has %q in it, and %d strings, which closed %d elements", active.FindString(page), n, closed-1)
	}
}

// Even for a huge run, the page stays small enough for a phone, shows the marked finding, and says what it omits.
func TestHugePage(t *testing.T) {
	r := mustLoadSampleReport(t)
	c, timeline := &r.Tiers[0].Checks[0], &r.Timelines[0]
	c.Found, c.Findings = 20000, make([]Finding, 5000)
	timeline.Window, timeline.Marks = Window{0, 20 * time.Second}, []Mark{{From: 15 * time.Second, To: 15 * time.Second, Text: "In sight."}}
	for at := ms; at < timeline.To; at += 2 * ms {
		timeline.Records = append(timeline.Records, holdRecord(1, at, at+ms))
	}
	r.Timelines = append(r.Timelines, *timeline)
	r.Timelines[1].Marks = nil
	page := mustRenderFile(t, r, HTML)
	if n := strings.Count(page, "data-record"); len(page) > 2<<20 || n > maxRecordsDrawn || n < maxRecordsDrawn*3/4 {
		t.Errorf("the page has %d bytes and %d holds", len(page), n)
	}
	for _, want := range []string{"Showing 10 of 20,000 findings. summary.json lists 5,000.", "The window was narrowed", "In sight."} {
		if !strings.Contains(page, want) {
			t.Errorf("the page does not say %q", want)
		}
	}
}

// In both themes, each foreground/background pair of CSS colours has the contrast of 4.5:1 that WCAG 2 requires.
func TestContrast(t *testing.T) {
	const pairs = `text/card text/ground text/faint text/bad-ground text/unsure-ground quiet/card quiet/ground ok/card bad/card
		bad/bad-ground unsure/card link/card bar-text/c1 bar-text/c2 bar-text/c3 bar-text/c4 bar-text/c5 bar-text/c6 bar-text/c7
		bar-text/c8 bar-text/down bar-text/slow`
	light, dark, _ := strings.Cut(strings.ReplaceAll(string(style), "#fff;", "#ffffff;"), "prefers-color-scheme: dark")
	for theme, css := range map[string]string{"light": light, "dark": dark} {
		luminance := func(name string) (sum float64) {
			_, rest, _ := strings.Cut(css, "--"+name+": #")
			rgb, err := hex.DecodeString(rest[:6])
			require.NoError(t, err)
			for i, weight := range []float64{0.2126, 0.7152, 0.0722} {
				sum += weight * math.Pow((float64(rgb[i])/255+0.055)/1.055, 2.4)
			}
			return sum
		}
		for pair := range strings.FieldsSeq(pairs) {
			front, back, _ := strings.Cut(pair, "/")
			a, b := luminance(front), luminance(back)
			if ratio := (max(a, b) + 0.05) / (min(a, b) + 0.05); ratio < 4.5 {
				t.Errorf("%s: %s has a contrast of %.2f", theme, pair, ratio)
			}
		}
	}
}

// layoutScript is added to a copy of the page. It tells the enclosing page whether the security policy lets an image
// load, which elements overflow without scrolling, and where the bars are.
const layoutScript = `<img src="data:image/gif;base64,R0lGODlhAQABAAAAACwAAAAAAQABAAACAkQBADs="><script>onload = () => {
  const all = s => [...document.querySelectorAll(s)], box = e => e.getBoundingClientRect();
  const say = text => parent.document.body.append('[' + frameElement.id + ': ' + text + ']');
  const scrolls = e => e && (/auto|scroll/.test(getComputedStyle(e).overflowX) || scrolls(e.parentElement));
  all('details').forEach(d => d.open = true);
  const wide = all('body *').filter(e => box(e).right > innerWidth + 1 && !scrolls(e.parentElement)).map(e => e.tagName);
  say('image ' + document.images[0].naturalWidth + ', ' + document.documentElement.scrollWidth + ' wide, beyond that (' + wide + ')');
  for (const bar of all('.scroll .believed')) {
    const b = box(bar), lane = all('.lane').find(l => box(l).top <= b.top && b.bottom <= box(l).bottom);
    say(lane.title + ' from ' + Math.round(b.x - box(bar.ownerSVGElement).x) + ' for ' + Math.round(b.width));
  }
}</script></body>`

// In a browser, each hold appears at its time and in the lane of its client, and nothing is loaded. At the width of a
// phone nothing overflows. The test uses a frame, because a browser window cannot be that narrow.
func TestInABrowser(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	var page strings.Builder
	var want []string
	for _, f := range []struct {
		id     string
		report *Report
		width  int
	}{{"desk", mustLoadReportWithTimeline(t), 1280}, {"phone", mustLoadReportWithTimeline(t), 390}, {"empty", &Report{}, 390}} {
		text := strings.Replace(mustRenderFile(t, f.report, HTML), "default-src 'none';", "default-src 'none'; script-src 'unsafe-inline';", 1)
		text = html.EscapeString(strings.Replace(text, "</body>", layoutScript, 1))
		fmt.Fprintf(&page, `<iframe id="%s" width="%d" height="800" frameborder="0" srcdoc="%s"></iframe>`, f.id, f.width, text)
		// The test image is blocked (width 0), the page is as wide as its frame, and no element extends beyond it.
		want = append(want, fmt.Sprintf("[%s: image 0, %d wide, beyond that ()]", f.id, f.width))
	}
	// The timeline starts at 1 s, with one pixel per millisecond.
	for _, r := range history.Held(mustLoadReportWithTimeline(t).Timelines[0].Records) {
		if from, to := r.Believed(); from > time.Second && to-from > 2*ms {
			want = append(want, fmt.Sprintf("[desk: client %d from %d for %d]", r.Client, (from-time.Second)/ms, (to-from)/ms))
		}
	}
	dom := mustRenderInBrowser(t, "<!DOCTYPE html><body>"+page.String())
	for _, measurement := range want {
		if !strings.Contains(dom, measurement) {
			t.Errorf("%s is not among %s", measurement, dom[strings.LastIndex(dom, "</iframe>"):])
		}
	}
}

// mustRenderInBrowser returns the DOM of a page as rendered by a headless browser without network access. If there is
// no browser, it skips the test, or fails it if REDLOCK_TEST_REQUIRE contains "chromium".
func mustRenderInBrowser(t *testing.T, page string) string {
	file := filepath.Join(shortdir.New(t), HTML)
	require.NoError(t, os.WriteFile(file, []byte(page), 0o644))
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome", "google-chrome-stable"} {
		cmd := exec.CommandContext(ctx, name, "--headless=new", "--no-sandbox", "--disable-gpu", "--hide-scrollbars", "--no-first-run",
			"--disable-background-networking", "--disable-component-update", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND",
			"--user-data-dir="+t.TempDir(), "--window-size=1500,900", "--virtual-time-budget=3000", "--dump-dom", "file://"+file)
		cmd.Env = append(os.Environ(), "TMPDIR="+shortdir.New(t)) // Chromium creates a socket there.
		cmd.WaitDelay = 10 * time.Second
		if cmd.Err != nil {
			continue
		}
		dom, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(dom), "</iframe>") {
			t.Fatalf("%s: %v: %.2000s", name, err, dom)
		}
		return string(dom)
	}
	const why = "no chromium on PATH: cannot test the report in a browser (install it with: apt install chromium)"
	if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "chromium") {
		t.Fatal(why + "; REDLOCK_TEST_REQUIRE asks for it")
	}
	t.Skip(why)
	return ""
}

// A report that a Go test has filled in from chaos.Found has neither a command nor versions.
func TestPageDoesNotInventMissingDetails(t *testing.T) {
	r := mustLoadSampleReport(t)
	r.Versions.Server = ""
	details := []string{"Repeat this run", "no real servers"}
	complete := mustRenderFile(t, r, HTML)
	r.Command = ""
	r.Versions = Versions{}
	sparse := mustRenderFile(t, r, HTML)
	for _, text := range details {
		if !strings.Contains(complete, text) || strings.Contains(sparse, text) {
			t.Errorf("only the complete report must contain %q", text)
		}
	}
}
