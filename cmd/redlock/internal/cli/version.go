package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// Version describes this build of the program: module version, commit, Go version and platform.
func Version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "redlock (unknown)"
	}
	revision := ""
	for _, setting := range info.Settings {
		if setting.Key == "vcs.revision" {
			revision = " " + setting.Value[:min(12, len(setting.Value))]
		}
	}
	return fmt.Sprintf("redlock %s%s %s %s/%s", info.Main.Version, revision, info.GoVersion, runtime.GOOS, runtime.GOARCH)
}
