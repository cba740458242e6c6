# An answer with alternative forms has a field for each form. The generated Go code sets only the first field that matches.
# Since the client ignores unknown members, a shorter form would hide a longer one. With this script, it sets all that match.
/return on the first match/d
s/return fmt.Errorf("data failed to match schemas in anyOf(\(.*\))")/if *dst != (\1{}) { return nil }; &/
