# The new field comes first, so that a reader of the earlier version would get wrong values.
float64 celsius
float32 float32_value
float64 float64_value
