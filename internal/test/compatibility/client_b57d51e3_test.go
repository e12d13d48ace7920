package compatibility_test

// This release adds no kind of lock and no way to open nodes, so the client needs no further methods.
