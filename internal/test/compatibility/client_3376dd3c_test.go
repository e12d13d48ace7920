package compatibility_test

// This release adds no kind of lock, and no way to open nodes. records_test.go is about what it adds on the nodes.
