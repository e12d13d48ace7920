// Package addresstest makes addresses with typing mistakes, for the tests that no password is ever shown.
package addresstest

import (
	"math/rand/v2"
	"regexp"
	"strings"
)

// Mark is in every piece of every password.
const Mark = "zq9"

// forms has every form of address, with each place for a password, and with each part that may be shown before it.
var forms = strings.Fields(`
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
	// token matches a placeholder, a word, or one character of a form.
	token = regexp.MustCompile(`\w+|.`)
	// slips are what a separator may be replaced by.
	slips     = []string{"", " ", "?", "&", "&amp;", ",", ", ", ";", ":", "/", "#", "=", "@", "\r\n", `"`, `\`, "%26"}
	passwords = []string{Mark + "Tr0ub", Mark + "%2F" + Mark, Mark + "," + Mark, Mark + "+" + Mark + "==", Mark + " " + Mark}
)

// Damaged returns an address with a password and one typing mistake. Its servers are host, or the path socket.
func Damaged(random *rand.Rand, host, socket string) string {
	form := pick(random, forms)
	tokens := token.FindAllString(form, -1)
	for isDamaged := false; !isDamaged; {
		at := random.IntN(len(tokens))
		switch text := tokens[at]; {
		case text == "SECRET", text == "HOST", text == "SOCKET":
			continue
		case text == "@" && strings.Contains(form, "//SECRET@"):
			continue // Without its "@" a lone password cannot be told from a host.
		case len(text) > 1:
			lost := random.IntN(len(text))
			tokens[at] = text[:lost] + text[lost+1:]
		case random.IntN(4) == 0:
			tokens[at] += pick(random, slips)
		default:
			tokens[at] = pick(random, slips)
		}
		isDamaged = true
	}
	filler := strings.NewReplacer("SECRET", pick(random, passwords), "HOST", host, "SOCKET", socket)
	return filler.Replace(strings.Join(tokens, ""))
}

func pick(random *rand.Rand, texts []string) string { return texts[random.IntN(len(texts))] }
