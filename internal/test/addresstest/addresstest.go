// Package addresstest generates addresses with typos, for tests that check that passwords never appear in output.
package addresstest

import (
	"math/rand/v2"
	"regexp"
	"strings"
)

// Mark occurs in every fragment of every generated password, so a test can detect a partial leak by searching for it.
const Mark = "zq9"

// templates covers every address format, every position of a password, and every printable option that may precede the
// password.
var templates = strings.Fields(`
	redis://u:SECRET@HOST/0
	rediss://:SECRET@HOST?sslHost=n&namespace=shop:
	valkey://SECRET@HOST
	redis://HOST/0?password=SECRET&db=1
	redis://HOST?username=u&password=SECRET
	redis://HOST?namespace=shop:&password=SECRET
	redis://HOST?client_name=c&password=SECRET
	rediss://HOST?cacert=ca.pem&password=SECRET
	rediss://HOST?cert=c.pem&key=k.pem&password=SECRET
	rediss://HOST?sslHost=n&password=SECRET
	unix://SOCKET?password=SECRET
	redis+socket://u:SECRET@SOCKET?db=1
	HOST,password=SECRET,ssl=False,abortConnect=False
	HOST,user=u,password=SECRET
	HOST,namespace=shop:,Password=SECRET
	HOST,HOST,serviceName=m,sentinelPassword=SECRET
	redis+sentinel://u:SECRET@HOST,HOST/m/0
	redis+sentinel://HOST/m?password=SECRET
	redis+sentinel://HOST/m?addr=HOST&sentinel_password=SECRET
	redis-sentinel://:SECRET@HOST/0#m
	redis://HOST?master_name=m&password=SECRET
	redis+cluster://u:SECRET@HOST?addr=HOST
	redis+cluster://HOST?addr=HOST&password=SECRET`)

var (
	// token matches a placeholder, a word or a single character of a template.
	token = regexp.MustCompile(`\w+|.`)
	// typos are the strings that may replace or follow a separator.
	typos     = []string{"", " ", "?", "&", "&amp;", ",", ", ", ";", ":", "/", "#", "=", "@", "\r\n", `"`, `\`, "%26"}
	passwords = []string{Mark + "Tr0ub", Mark + "%2F" + Mark, Mark + "," + Mark, Mark + "+" + Mark + "==", Mark + " " + Mark}
)

// Damaged returns a random address that contains a password and one typo. The address refers to the given host or Unix
// socket path.
func Damaged(random *rand.Rand, host, socket string) string {
	template := pick(random, templates)
	tokens := token.FindAllString(template, -1)
	for isDamaged := false; !isDamaged; {
		at := random.IntN(len(tokens))
		switch text := tokens[at]; {
		case text == "SECRET", text == "HOST", text == "SOCKET":
			continue
		case text == "@" && strings.Contains(template, "//SECRET@"):
			continue // Without its "@" a lone password cannot be distinguished from a host.
		case len(text) > 1:
			dropped := random.IntN(len(text))
			tokens[at] = text[:dropped] + text[dropped+1:]
		case random.IntN(4) == 0:
			tokens[at] += pick(random, typos)
		default:
			tokens[at] = pick(random, typos)
		}
		isDamaged = true
	}
	filler := strings.NewReplacer("SECRET", pick(random, passwords), "HOST", host, "SOCKET", socket)
	return filler.Replace(strings.Join(tokens, ""))
}

func pick(random *rand.Rand, texts []string) string { return texts[random.IntN(len(texts))] }
