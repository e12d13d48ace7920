package address

import (
	"cmp"

	"github.com/quorumlock/redlock/internal/limits"
)

// CheckListSize returns an error if a list has too many addresses or bytes. It does not parse them.
func CheckListSize(texts []string) error {
	size := 0
	for _, text := range texts {
		size += len(text)
	}
	return cmp.Or(
		limits.CheckCount("addresses", len(texts), limits.Nodes),
		limits.CheckBytes("the list of addresses", size, limits.AddressBytes))
}

// checkHostCount returns an error if one address, or all addresses of a list together, have too many hosts.
func checkHostCount(count int) error {
	return limits.CheckCount("hosts, including Sentinels and cluster seeds", count, limits.Hosts)
}

// checkOptionCount returns an error if an address has too many options.
func (d *draft) checkOptionCount() error {
	count := 0
	for _, o := range d.options {
		// A URL repeats the option addr for each host. Split relies on all options of a connection string being counted.
		if d.isConnectionString || !o.isAddr() {
			count++
		}
	}
	return limits.CheckCount("options", count, limits.AddressOptions)
}
