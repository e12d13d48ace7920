//go:build race

package slowtest

func init() { IsRaceBuild = true }
