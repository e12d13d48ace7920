package compatibility_test

// This release adds no kind of lock and no way to open nodes. records_test.go covers the new records that it stores.
