package api

// Ailment is the former name of HealthProblem.
//
// Deprecated: Use HealthProblem.
type Ailment = HealthProblem
