// Package cohort judges a firmware by what its devices do: it compares those that are updated with those that wait.
// It is a pure function of counts. ../DESIGN.md has the reasons for the rules.
//
//	var census rolloutspec.Census
//	cohort.Count(&census, device, &rules, now) // for each device, in any shard
//	verdict := cohort.Judge(&census, &rules)
package cohort
