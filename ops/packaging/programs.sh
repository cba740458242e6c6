# shellcheck shell=bash disable=SC2154
# Compiles the programs of the selected platform, and separates their symbols. For ops/release.

need_compiler() {
    has_standard_library "$target" || [ -d "$(rustc --print sysroot)/lib/rustlib/src" ] ||
        fail "Rust has no standard library for $target: run \`rustup target add $target\`"
    [[ ${RUSTFLAGS-tokio_unstable} == *tokio_unstable* ]] ||
        fail 'RUSTFLAGS replaces the flags of .cargo/config.toml: unset it, or add `--cfg tokio_unstable`'
}

# Sets the platform's folder in `programs`.
compile() {
    local variables=() options=() folder=${CARGO_TARGET_DIR:-target} key=${target//-/_}
    # Without --target, a native build shares its results with `cargo build --profile dist`.
    if [ "$platform" != "$host" ]; then
        variables+=("CARGO_TARGET_${key^^}_LINKER=$gnu-gcc")
        options+=(--target "$target")
        folder+=/$target
    fi
    if ! has_standard_library "$target"; then
        variables+=(RUSTC_BOOTSTRAP=1)
        options+=(-Zbuild-std=std)
    fi
    env "${variables[@]}" cargo build --profile dist --locked --timings -p banyan-node -p banyan-cli "${options[@]}"
    programs["$platform"]=$folder/dist
}

separate_symbols() { # PROGRAM STRIPPED SYMBOLS
    if [[ $platform == macos-* ]]; then
        cp "$1" "$3"
        strip -o "$2" "$1"
    else
        "$gnu-objcopy" --only-keep-debug "$1" "$3"
        "$gnu-objcopy" --strip-all --add-gnu-debuglink="$3" "$1" "$2"
    fi
    chmod 755 "$2"
    chmod 644 "$3"
}

# Writes `bin` and `share` to $work/$name, and the symbols to $work/$name-symbols. All parts package these files.
stage_programs() {
    local program file
    mkdir -p "$work/$name"{,-symbols}/bin
    for program in banyan banyanctl; do
        file=${programs[$platform]}/$program
        [ "$("${emulator[@]}" "$file" --version)" = "$program $version" ] ||
            fail "$file is not $program $version for $platform: build it from this commit"
        separate_symbols "$file" "$work/$name/bin/$program" "$work/$name-symbols/bin/$program.debug"
    done
    ops/packaging/share "$work/$name/share" "$target" "${emulator[@]}" "$work/$name/bin/banyanctl"
}
