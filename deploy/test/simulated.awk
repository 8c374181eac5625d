# Prints the names of the tests that call testcluster.Simulate.
/^func / { name = $2; sub(/\(.*/, "", name) }
/testcluster\.Simulate\(/ && name ~ /^Test/ { print name }
