//go:build race

package slowtest

func init() { isRaceBuild = true }
