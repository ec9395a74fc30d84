# bash completion for lockstepd, lockstep-bench and lockstep-sim, derived from their --help.

_lockstep() {
  local current=${COMP_WORDS[COMP_CWORD]} words=("${COMP_WORDS[0]}") word
  for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    # An option's value can look like a subcommand, so accept only words that --help lists.
    [[ $word =~ ^[a-z][a-z-]*$ && $("${words[@]}" --help 2>/dev/null) =~ $'\n  '"$word"[\ ,] ]] &&
      words+=("$word")
  done
  local offered
  offered=$("${words[@]}" --help 2>/dev/null |
    sed -nE -e 's/^  (-[a-z],)?(--[a-z][a-z-]*).*/\2/p' -e '/ubcommands:/,$ s/^  ([a-z][a-z-]*)[ ,].*/\1/p')
  mapfile -t COMPREPLY < <(compgen -W "$offered" -- "$current")
  # Fall back to file names, for the values of options.
  ((${#COMPREPLY[@]} > 0)) || mapfile -t COMPREPLY < <(compgen -f -- "$current")
}
complete -o filenames -F _lockstep lockstepd lockstep-bench lockstep-sim
